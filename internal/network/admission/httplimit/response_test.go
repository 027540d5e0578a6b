package httplimit

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// blockedConn is an HTTP/2 connection that accepts no bytes, not even the reset of a stream.
type blockedConn struct {
	net.Conn
	once   sync.Once
	closed chan struct{}
}

func (c *blockedConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return nil
}

// blockedStream is a ResponseWriter that blocks where net/http would: at a flush, and when its buffer is full.
type blockedStream struct {
	*httptest.ResponseRecorder
	conn         *blockedConn
	bytesWritten int
}

func (w *blockedStream) SetWriteDeadline(time.Time) error { return nil }
func (w *blockedStream) Flush()                           { <-w.conn.closed }

func (w *blockedStream) Write(b []byte) (int, error) {
	w.bytesWritten += len(b)
	if w.bytesWritten > smallResponseSize {
		w.Flush()
	}
	return len(b), nil
}

// Whatever the size or protocol of the response, a caller that never reads cannot occupy unlimited slots or handlers.
func TestLimiter_BlockedConnection(t *testing.T) {
	const calls, list, empty = 1600, raftleasev1connect.LeaseServiceListProcedure, "\x00\x00\x00\x00\x00"
	for _, c := range []struct {
		name, path, contentType, body string
		data                          int
	}{
		{"gRPC flushes", list, "application/grpc", empty, 1},
		{"small writes add up", list, "application/grpc", empty, smallResponseSize - 8},
		{"a large response", list, "application/proto", "", smallResponseSize},
		{"a long refusal", list, "application/json", `{"stale":"` + strings.Repeat("x", smallResponseSize) + `"}`, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				page := &pb.ListResponse{Leases: []*pb.Lease{{Data: make([]byte, c.data)}}}
				n := &fakeService{list: func() *pb.ListResponse { return page }}
				s := newServer(n, testTimeout)
				conn := &blockedConn{closed: make(chan struct{})}
				defer conn.Close()
				ctx := withConn(t.Context(), conn)
				var ended atomic.Int32
				for range calls {
					r := httptest.NewRequestWithContext(ctx, http.MethodPost, c.path, strings.NewReader(c.body))
					r.ProtoMajor = 2
					r.Header.Set("Content-Type", c.contentType)
					go func() {
						s.http.Handler.ServeHTTP(&blockedStream{ResponseRecorder: httptest.NewRecorder(), conn: conn}, r)
						ended.Add(1)
					}()
				}
				synctest.Wait()
				if left := calls - ended.Load(); left > maxUnreadCalls {
					t.Errorf("%d handlers are blocked, want at most %d", left, maxUnreadCalls)
				}
			})
		})
	}
}
