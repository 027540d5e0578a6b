package httplimit

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// Limits of requests, in bytes. A name or owner has up to 255 bytes, and six times as many in escaped JSON.
const (
	MaxRequest         = 8 << 10   // every procedure without a limit of its own
	MaxRenewMany       = 512 << 10 // 512 renewals
	maxPut             = 128 << 10 // 64 KiB of data in base64
	maxAcquireAll      = 128 << 10 // 64 names
	maxHeader          = 8 << 10
	maxIncompleteBytes = 32 << 20 // all incomplete bodies together
)

const (
	maxFields  = 128  // header fields and announced trailers of one request
	maxStalled = 1024 // urgent calls with an incomplete body; they must not fill the urgent slots
)

// CheckHeader returns an error for the caller if r has too many header fields. net/http keeps about a
// hundred times the size of a short field for the duration of the call.
func (l *Limiter) CheckHeader(r *http.Request) error {
	if n := len(r.Header) + len(r.Trailer); n > maxFields {
		return l.invalidError("header fields", fmt.Sprint(n), fmt.Sprintf("at most %d", maxFields), fmt.Sprintf("the request has %d header fields", n))
	}
	return nil
}

func (l *Limiter) invalidError(field, value, allowed, problem string) error {
	d := &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_INVALID, Faults: []*pb.Fault{{Field: field, Value: value, Allowed: allowed}}}
	return l.cfg.Error(d, "invalid argument: "+problem+", want "+allowed)
}

// ReadBody buffers the body of r, so that a stalled caller cannot occupy a handler indefinitely. It
// returns an error of Config.Error if the body is too large, and the read error if the body does not
// arrive within Config.Timeout or is evicted. The call that follows has no time limit.
func (l *Limiter) ReadBody(w http.ResponseWriter, r *http.Request) error {
	conn := http.NewResponseController(w)
	if r.Body == nil || r.Body == http.NoBody || conn.SetReadDeadline(time.Now().Add(l.cfg.Timeout)) != nil {
		return nil // no body, or no connection that could stall
	}
	limit := maxBody(r.URL.Path)
	if r.ContentLength > limit {
		return l.tooLargeError(limit)
	}
	expects := r.Header.Get("Expect") != "" // the first read writes "100 Continue", which the caller may not read
	if expects {
		_ = conn.SetWriteDeadline(time.Now().Add(l.cfg.Timeout)) // fails only on a closed connection
		defer func() { _ = conn.SetWriteDeadline(time.Now().Add(noDeadline)) }()
	}
	message := l.incomplete.Begin(func() {
		_ = conn.SetReadDeadline(time.Unix(1, 0))
		if expects {
			_ = conn.SetWriteDeadline(time.Unix(1, 0))
		}
	})
	defer message.Done()
	if KindOf(r.URL.Path) == Urgent {
		message.Add(maxIncompleteBytes / maxStalled)
	}
	body, err := io.ReadAll(io.LimitReader(countingReader{r.Body, message}, limit+1))
	switch {
	case err != nil:
		return err // keep the deadline: net/http reads on before it responds
	case int64(len(body)) > limit:
		return l.tooLargeError(limit)
	}
	_ = conn.SetReadDeadline(time.Now().Add(noDeadline)) // net/http would take a read timeout for a disconnect
	r.Trailer = nil                                      // unannounced trailers escape CheckHeader
	r.Body = struct {
		io.Reader
		io.Closer
	}{bytes.NewReader(body), r.Body}
	return nil
}

func maxBody(path string) int64 {
	switch path {
	case raftleasev1connect.LeaseServicePutProcedure:
		return maxPut
	case raftleasev1connect.LeaseServiceRenewManyProcedure:
		return MaxRenewMany
	case raftleasev1connect.LeaseServiceAcquireAllProcedure:
		return maxAcquireAll
	}
	return MaxRequest
}

func (l *Limiter) tooLargeError(limit int64) error {
	return l.invalidError("request", "longer", fmt.Sprintf("at most %d bytes", limit), "the request body is too large")
}

// countingReader adds the bytes that it reads to a message.
type countingReader struct {
	r io.Reader
	m *admission.Message
}

// Read implements io.Reader.
func (c countingReader) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.m.Add(n)
	return n, err
}
