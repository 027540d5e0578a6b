package httplimit

import (
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
)

const (
	// Above maxUnread bytes or maxUnreadCalls responses that callers do not read, the oldest call ends.
	maxUnread      = 32 << 20
	maxUnreadCalls = 1024
	// An HTTP/2 stream ends only when its reset is written, which a blocked connection prevents.
	// Above these limits, the connection of the oldest response is closed.
	maxStuck      = 2 * maxUnread
	maxStuckCalls = maxUnreadCalls * 3 / 2
	// net/http buffers a response below smallResponse bytes, so its handler never blocks.
	smallResponse = 4 << 10
	sampleEvery   = 64 // one in this many small responses is counted
)

var maxSmallResponses = 1 << 14 // unread at a time, approximately; tests lower it

// limitResponses ends the calls whose responses are not read. It also covers rejections, which can be
// long because they quote the request.
func (l *Limiter) limitResponses(next http.Handler) http.Handler {
	stuck := admission.NewBytes(maxStuck)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(&timedWriter{ResponseWriter: w, limiter: l, request: r, control: http.NewResponseController(w), stuck: stuck}, r)
	})
}

// timedWriter gives each write a deadline, and counts it as unread while it blocks.
type timedWriter struct {
	http.ResponseWriter
	limiter  *Limiter
	request  *http.Request
	control  *http.ResponseController
	stuck    *admission.Bytes
	buffered int // bytes since the last flush
}

// Unwrap is for http.ResponseController.
func (w *timedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements http.ResponseWriter.
func (w *timedWriter) Write(b []byte) (int, error) {
	_ = w.control.SetWriteDeadline(time.Now().Add(w.limiter.cfg.Timeout)) // a writer without deadlines cannot stall
	w.buffered += len(b)
	if w.buffered < smallResponse {
		return w.ResponseWriter.Write(b)
	}
	unread := w.limiter.unread.Begin(func() { _ = w.control.SetWriteDeadline(time.Unix(1, 0)) })
	defer unread.Done()
	unread.Add(max(len(b), maxUnread/maxUnreadCalls))
	if conn := Conn(w.request.Context()); conn != nil {
		stuck := w.stuck.Begin(func() { conn.Close() })
		defer stuck.Done()
		stuck.Add(max(len(b), maxStuck/maxStuckCalls))
	}
	return w.ResponseWriter.Write(b)
}

// Flush implements http.Flusher. gRPC also flushes unary responses, which would keep their slots until
// they are read. Over HTTP/2 that flush is unnecessary and is skipped.
func (w *timedWriter) Flush() {
	if w.request.ProtoMajor == 2 && KindOf(w.request.URL.Path) != Watch {
		return
	}
	_ = w.control.Flush()                                      // an error shows at the next Write
	_ = w.control.SetWriteDeadline(time.Now().Add(noDeadline)) // a watch may be silent for long
	w.buffered = 0
}

// limitSmallResponses bounds what net/http keeps after next has returned: over HTTP/2, one goroutine for
// each response until the caller reads it. Only a flush reveals when that is, and it costs a write. So a
// random sample is flushed, and when too many of those block, the connection of the oldest is closed.
func limitSmallResponses(next http.Handler) http.Handler {
	unread := admission.NewBytes(maxSmallResponses)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn := Conn(r.Context())
		if conn == nil || r.ProtoMajor != 2 {
			next.ServeHTTP(w, r)
			return
		}
		w.Header()["Content-Length"] = nil
		next.ServeHTTP(withoutLength{w}, r)
		if rand.N(sampleEvery) != 0 {
			return
		}
		response := unread.Begin(func() { conn.Close() })
		defer response.Done()
		response.Add(sampleEvery)
		_ = http.NewResponseController(w).Flush() // fails only if the caller is gone
	})
}

// withoutLength keeps net/http from adding a Content-Length. A flushed response has none, so a caller
// could otherwise recognize the sample and read only that.
type withoutLength struct{ http.ResponseWriter }

// Unwrap is for http.ResponseController.
func (w withoutLength) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w withoutLength) WriteHeader(status int) {
	w.Header()["Content-Length"] = nil // errors delete the key
	w.ResponseWriter.WriteHeader(status)
}
