package rpc

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// Bounds of requests, in bytes. Names and owners have up to 255, and six times as many as
// JSON with escapes.
const (
	maxSmall   = 8 << 10
	maxPut     = 128 << 10 // 64 KiB of data, in base64
	maxRenewal = 512 << 10 // 512 renewals
	maxNames   = 128 << 10 // 64 names

	// A header has at most maxHeader bytes, and mostFields fields with the trailers that it announces.
	maxHeader  = 8 << 10
	mostFields = 128

	// maxArriving is what may have come of requests that have not begun to be carried out.
	maxArriving = 32 << 20
	// mostStalled is how many of them may be urgent calls. With mostStuck they leave places for others.
	mostStalled = 1024
	// maxUnread is what there may be of answers that their callers have not read, and mostUnread how
	// many: fewer than calls of any kind that matters, so that they leave room for others. Smaller ones than
	// leastUnread need no caller who reads: net/http keeps them, and the call is over; see withAnswersRead.
	maxUnread   = 32 << 20
	mostUnread  = 1024
	leastUnread = 4 << 10
	// An HTTP/2 stream ends only when its reset is written, so not on a connection that takes no byte.
	// When unread answers grow to maxStuck or mostStuck for that reason, the connection of the oldest is closed.
	maxStuck  = 2 * maxUnread
	mostStuck = mostUnread * 3 / 2
)

// largest returns how many bytes a request to this path may have.
func largest(path string) int {
	switch path {
	case raftleasev1connect.LeaseServicePutProcedure:
		return maxPut
	case raftleasev1connect.LeaseServiceRenewManyProcedure:
		return maxRenewal
	case raftleasev1connect.LeaseServiceAcquireAllProcedure:
		return maxNames
	}
	return maxSmall
}

// kind of a call, by which calls are limited. Urgent are those of holders, of members, and of
// whoever looks what is wrong: nobody else can take their place, and none of them waits.
type kind int

const (
	others kind = iota // among them those who wait for a lease
	urgent
	watchers
	followers // one call for each client that is open; who is refused asks now and then
	links     // one for each busy client; who is refused stays with HTTP
	// Calls on links have places of their own, which no flood over HTTP can take.
	urgentOnLinks
	acquiresOnLinks
	waiters // acquires that wait, on links
	kinds   // how many there are
)

// mostCalls is how many calls of a kind are carried out at a time. One that waits takes some 20 kB
// while it comes over HTTP, and 2 kB on a link.
var mostCalls = [kinds]int{
	others: 4096, urgent: 4096, watchers: 512, followers: 1024, links: 512, urgentOnLinks: 512, acquiresOnLinks: 512, waiters: 1 << 15,
}

func kindOf(path string) kind {
	switch path {
	case raftleasev1connect.LeaseServiceRenewProcedure, raftleasev1connect.LeaseServiceRenewManyProcedure,
		raftleasev1connect.LeaseServiceReleaseProcedure,
		raftleasev1connect.ClusterServiceStatusProcedure, raftleasev1connect.PeerServiceHelloProcedure:
		return urgent
	case raftleasev1connect.LeaseServiceWatchProcedure, raftleasev1connect.ClusterServiceSnapshotProcedure:
		return watchers
	case raftleasev1connect.ClusterServiceFollowProcedure:
		return followers
	case linkPath:
		return links
	}
	return others
}

// Use is how many calls of a kind are carried out, and how many may be.
type Use struct {
	Of         string
	Used, Most int
}

// Use returns that for every kind and for large calls, and the bounds of requests, which nothing uses up.
func (s *Server) Use() []Use {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]Use{
		{"urgent calls", s.open[urgent], s.most[urgent]}, {"watches", s.open[watchers], s.most[watchers]},
		{"clients that follow the members", s.open[followers], s.most[followers]}, {"other calls", s.open[others], s.most[others]},
		{"links of clients", s.open[links], s.most[links]}, {"waiters on links", s.open[waiters], s.most[waiters]},
		{"urgent calls on links", s.open[urgentOnLinks], s.most[urgentOnLinks]}, {"acquires on links", s.open[acquiresOnLinks], s.most[acquiresOnLinks]},
		{"bytes of a Put", 0, maxPut}, {"bytes of an AcquireAll", 0, maxNames}, {"bytes of a RenewMany", 0, maxRenewal},
		{"bytes of any other request", 0, maxSmall},
	}, s.bulk.use()...)
}

// busy refuses a call because there are too many of its kind. Whoever has a lease goes on at
// once, at another member; the others are told what is full, and would only add to it.
func (s *Server) busy(k kind, most int) (*pb.ErrorDetail, string) {
	d := &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNAVAILABLE}
	if allowed := fmt.Sprintf("at most %d at a time", most); k != urgent {
		d.Faults = []*pb.Fault{{Field: "calls to this member", Value: fmt.Sprint(s.open[k]), Allowed: allowed}}
	}
	return d, fmt.Sprintf("this member carries out %d such calls already, which is the most", most)
}

func tooLarge(path string) (*pb.ErrorDetail, string) {
	allowed := fmt.Sprintf("at most %d bytes", largest(path))
	return &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_INVALID, Faults: []*pb.Fault{{Field: "request", Value: "longer", Allowed: allowed}}},
		"invalid argument: request is longer, want " + allowed
}

func tooManyFields(n int) error {
	allowed := fmt.Sprintf("at most %d", mostFields)
	return Error(&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_INVALID, Faults: []*pb.Fault{{Field: "header fields", Value: fmt.Sprint(n), Allowed: allowed}}},
		fmt.Sprintf("invalid argument: the request has %d header fields, want %s", n, allowed))
}

// prompt ends a call whose caller does not read: it would keep its place, and what it is sent, for
// ever. When there is too much that is not read, what began first goes before its time.
type prompt struct {
	http.ResponseWriter
	request       *http.Request
	conn          *http.ResponseController
	within        time.Duration
	unread, stuck *admission.Bytes
	buffered      int // bytes since the last flush
}

// withPrompt gives next a prompt, also for refusals: they repeat parts of the request, so they may be long.
func withPrompt(within time.Duration, unread *admission.Bytes, next http.Handler) http.Handler {
	stuck := admission.NewBytes(maxStuck)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn := http.NewResponseController(w)
		next.ServeHTTP(&prompt{ResponseWriter: w, request: r, conn: conn, within: within, unread: unread, stuck: stuck}, r)
	})
}

// Unwrap is for http.ResponseController.
func (w *prompt) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements http.ResponseWriter.
func (w *prompt) Write(b []byte) (int, error) {
	_ = w.conn.SetWriteDeadline(time.Now().Add(w.within)) // where there is none, nobody stalls
	if w.buffered += len(b); w.buffered < leastUnread {
		return w.ResponseWriter.Write(b)
	}
	answer := w.unread.Begin(func() { _ = w.conn.SetWriteDeadline(time.Unix(1, 0)) })
	defer answer.Done()
	answer.Add(max(len(b), maxUnread/mostUnread))
	if c, known := w.request.Context().Value(callerKey{}).(*caller); known {
		kept := w.stuck.Begin(func() { c.conn.Close() })
		defer kept.Done()
		kept.Add(max(len(b), maxStuck/mostStuck))
	}
	return w.ResponseWriter.Write(b)
}

// Flush implements http.Flusher. It is for watches, which may be silent for long. gRPC flushes a single
// answer too, and would keep its place until that is read; only HTTP/1.1 needs that, for the trailers.
func (w *prompt) Flush() {
	if w.request.ProtoMajor == 2 && kindOf(w.request.URL.Path) != watchers {
		return
	}
	_ = w.conn.Flush() // an error shows at the next Write
	_ = w.conn.SetWriteDeadline(time.Now().Add(never))
	w.buffered = 0
}

// mostSmall is about how many answers over HTTP/2 may be unread after their calls are over.
var mostSmall = maxStreams

// sampled is for how many of those one is counted.
const sampled = 64

// withAnswersRead bounds what net/http keeps after next has returned: over HTTP/2 that is a goroutine for
// each answer, until the caller reads it. Only a flush shows when that is, and costs a write. So a random
// sample is flushed, and when too many of these wait, the connection of the oldest is closed.
func withAnswersRead(next http.Handler) http.Handler {
	unread := admission.NewBytes(mostSmall)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, known := r.Context().Value(callerKey{}).(*caller)
		if !known || r.ProtoMajor != 2 {
			next.ServeHTTP(w, r)
			return
		}
		w.Header()["Content-Length"] = nil
		if next.ServeHTTP(withoutLength{w}, r); rand.N(sampled) != 0 {
			return
		}
		answer := unread.Begin(func() { c.conn.Close() })
		defer answer.Done()
		answer.Add(sampled)
		_ = http.NewResponseController(w).Flush() // an error means that the caller is gone
	})
}

// withoutLength keeps net/http from adding a Content-Length. A flushed answer has none, so a caller could
// tell the sample, and read only that.
type withoutLength struct{ http.ResponseWriter }

// Unwrap is for http.ResponseController.
func (w withoutLength) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w withoutLength) WriteHeader(status int) {
	w.Header()["Content-Length"] = nil // errors delete the key
	w.ResponseWriter.WriteHeader(status)
}
