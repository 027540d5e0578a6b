package httplimit

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// testTimeout is a generous limit that only a hung test reaches.
const testTimeout = 30 * time.Second

// fakeService is a lease service that calls functions supplied by the test.
type fakeService struct {
	raftleasev1connect.UnimplementedLeaseServiceHandler
	acquire func(context.Context, *pb.AcquireRequest) (*pb.AcquireResponse, error)
	list    func() *pb.ListResponse
}

func (n *fakeService) List(context.Context, *pb.ListRequest) (*pb.ListResponse, error) {
	return n.list(), nil
}

func (n *fakeService) Acquire(ctx context.Context, r *pb.AcquireRequest) (*pb.AcquireResponse, error) {
	return n.acquire(ctx, r)
}

func newLimiter(timeout time.Duration) *Limiter {
	return New(Config{Timeout: timeout, Error: func(d *pb.ErrorDetail, text string) error {
		if d.Code == pb.ErrorCode_ERROR_CODE_UNAVAILABLE {
			return connect.NewError(connect.CodeUnavailable, errors.New(text))
		}
		return connect.NewError(connect.CodeInvalidArgument, errors.New(text))
	}})
}

// testServer is an HTTP server that uses a Limiter as the package comment describes.
type testServer struct {
	*Limiter
	http          http.Server
	addr          string
	acceptedConns atomic.Int32 // accepted so far
}

func newServer(service raftleasev1connect.LeaseServiceHandler, timeout time.Duration) *testServer {
	s := &testServer{Limiter: newLimiter(timeout)}
	_, handler := raftleasev1connect.NewLeaseServiceHandler(service, s.Interceptors(), connect.WithCompression("gzip", nil, nil))
	s.http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind := KindOf(r.URL.Path)
		if !s.Begin(kind) {
			http.Error(w, s.BusyError(kind).Error(), http.StatusServiceUnavailable)
			return
		}
		defer s.End(kind)
		if err := s.ReadBody(w, r); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		handler.ServeHTTP(w, r)
	})
	s.http.Protocols, s.http.HTTP2 = new(http.Protocols), &http.HTTP2Config{MaxConcurrentStreams: 1 << 15}
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetUnencryptedHTTP2(true)
	s.http.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.acceptedConns.Add(1)
		}
	}
	s.Configure(&s.http)
	return s
}

// start serves ln until the test ends.
func (s *testServer) start(t *testing.T, ln net.Listener) {
	s.addr = ln.Addr().String()
	go func() { _ = s.http.Serve(Listener(ln)) }()
	t.Cleanup(func() { s.http.Close() })
}

// serve starts a server on a loopback port.
func serve(t *testing.T, n *fakeService, timeout time.Duration) *testServer {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := newServer(n, timeout)
	s.start(t, ln)
	return s
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// client returns a client of s that uses HTTP/2.
func (s *testServer) client(t *testing.T, dial func(context.Context, string) (net.Conn, error)) raftleasev1connect.LeaseServiceClient {
	transport := &http.Transport{Protocols: new(http.Protocols), DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	return raftleasev1connect.NewLeaseServiceClient(&http.Client{Transport: transport}, "http://"+s.addr)
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}
