package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"github.com/raftlease/raftlease/internal/admission"
	"github.com/raftlease/raftlease/internal/async"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
	"github.com/raftlease/raftlease/transport/secure"
)

// ServerConfig says what a Server serves.
type ServerConfig struct {
	Lease   raftleasev1connect.LeaseServiceHandler
	Cluster raftleasev1connect.ClusterServiceHandler
	Peer    raftleasev1connect.PeerServiceHandler
	Logger  hclog.Logger // Defaults to none

	// Start does what Lease does for an AcquireRequest, a RenewRequest or a ReleaseRequest, by the rules of
	// package async. It answers within timeout, unless that is 0. Nil for a server without links.
	Start func(t *async.Task, timeout time.Duration, request proto.Message, done func(response proto.Message, err error))

	// ClusterID returns the id of the node's cluster, empty while it is in none.
	ClusterID func() string

	// RequestTimeout is how long the body of a request may take to arrive, and its caller to read
	// an answer; the call may take longer. Defaults to 10 s.
	RequestTimeout time.Duration
}

// never stands in for no deadline. A timer that net/http starts for an HTTP/2 stream or connection after its end
// keeps the whole connection in memory until it fires, outside of all limits (G8). It does so with the idle
// timer, and with a deadline of a stream that has none; one that exists from the beginning stays stopped.
const never = 100 * 365 * 24 * time.Hour

// Server serves the services on one listener. Its connections have to say who calls
// (secure.PeerOf).
type Server struct {
	http    http.Server
	cfg     ServerConfig
	cancel  context.CancelFunc
	late    context.Context      // ends when Close waits for no client any more
	cut     context.CancelFunc   // of late
	stopped *connect.ErrorWriter // for calls that are not carried out
	most    [kinds]int           // calls at a time, by kind
	bulk    *bulk

	mu       sync.Mutex
	closed   bool
	calls    int           // under way
	open     [kinds]int    // the same by kind
	answered time.Time     // when the latest ended
	ended    chan struct{} // closed when Close has begun and no call is under way
}

// NewServer returns a server that serves nothing yet.
func NewServer(cfg ServerConfig) *Server {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.ClusterID == nil {
		cfg.ClusterID = func() string { return "" }
	}
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = requestTimeout
	}
	bulk := newBulk()
	opts := connect.WithHandlerOptions(
		connect.WithCodec(jsonCodec{"json"}),
		connect.WithCodec(jsonCodec{"json; charset=utf-8"}),
		// A small request could unpack to any size, and an answer is there sooner without.
		connect.WithCompression("gzip", nil, nil),
		connect.WithSendMaxBytes(maxMessage),
		connect.WithInterceptors(pacing{}, connect.UnaryInterceptorFunc(bulk.limit)),
		connect.WithRecover(func(_ context.Context, spec connect.Spec, _ http.Header, v any) error {
			return cfg.panicked(spec.Procedure, v)
		}),
	)
	mux := http.NewServeMux()
	mux.Handle(raftleasev1connect.NewLeaseServiceHandler(cfg.Lease, opts))
	mux.Handle(raftleasev1connect.NewClusterServiceHandler(cfg.Cluster, opts))
	mux.Handle(raftleasev1connect.NewPeerServiceHandler(cfg.Peer, opts))
	handleDeprecated(mux, cfg.Cluster, opts)

	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	ctx, cancel := context.WithCancel(context.Background())
	arriving, unread := admission.NewBytes(maxArriving), admission.NewBytes(maxUnread)
	s := &Server{cfg: cfg, cancel: cancel, most: mostCalls, bulk: bulk, stopped: connect.NewErrorWriter(opts), ended: make(chan struct{})}
	s.late, s.cut = context.WithCancel(context.Background())
	s.http = http.Server{
		Handler: withAnswersRead(withPrompt(cfg.RequestTimeout, unread, withDefaultContentType(withJSONErrors(func(w http.ResponseWriter, r *http.Request) {
			begun(r)
			if n := len(r.Header) + len(r.Trailer); n > mostFields {
				w.Header().Set("Connection", "close") // then HTTP/2 takes no further ones
				_ = s.stopped.Write(w, r, tooManyFields(n))
				return
			}
			if !hasMethod(mux, r) && Caller(r.Context()).Role != secure.Stranger {
				s.refuseUnknownMethod(w, r)
				return
			}
			if err := mayCall(r); err != nil { // before it counts, and before anything of the body is read
				if Caller(r.Context()).Role == secure.Stranger {
					w.Header().Set("Connection", "close") // its next one may prove more: an expired certificate was replaced
				}
				_ = s.stopped.Write(w, r, err) // an error of writing means that the caller is gone
				return
			}
			kind := kindOf(r.URL.Path)
			if detail, why := s.begin(kind); detail != nil {
				s.refuse(w, r, detail, why)
				return
			}
			defer s.end(kind)
			if !cfg.fits(w, r) {
				s.refuse(w, r, closed, "this node is in another cluster than the caller: "+otherCluster)
				return
			}
			switch err := readBody(w, r, cfg.RequestTimeout, arriving); {
			case errors.Is(err, errTooLarge):
				w.Header().Set("Connection", "close") // the rest is not read
				detail, text := tooLarge(r.URL.Path)
				s.refuse(w, r, detail, text)
			case err != nil:
				w.Header().Set("Connection", "close")
				http.Error(w, "the request did not come within "+cfg.RequestTimeout.String(), http.StatusRequestTimeout)
			case r.Method == http.MethodPost && r.ContentLength == 0 && r.Header.Get("Content-Type") == "application/json":
				s.refuse(w, r, &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_INVALID}, "the request has no body, want a JSON object, such as {}")
			case kind == links:
				s.serveLink(w, r, unread)
			default:
				mux.ServeHTTP(w, r)
			}
		})))),
		Protocols: &protocols,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams, SendPingTimeout: pingAfter, PingTimeout: pingTimeout, WriteByteTimeout: readTimeout,
			MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerConnection: maxRenewal, // a connection keeps as much
		},
		BaseContext:                  func(net.Listener) context.Context { return ctx },
		ConnContext:                  withCaller,
		ReadHeaderTimeout:            pingAfter,
		ReadTimeout:                  cfg.RequestTimeout, // for a body that is refused; see readBody
		WriteTimeout:                 never,
		IdleTimeout:                  -1,   // none, see never; idle connections are the first to make room for others
		DisableGeneralOptionsHandler: true, // it would answer strangers, and keep their connections
		MaxHeaderBytes:               maxHeader,
		ErrorLog:                     cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	return s
}

// panicked logs the panic of a handler, and returns the error for its caller.
func (cfg *ServerConfig) panicked(procedure string, v any) error {
	cfg.Logger.Error("handler panicked", "procedure", procedure, "panic", v, "stack", string(debug.Stack()))
	return connect.NewError(connect.CodeInternal, fmt.Errorf("internal error in %s", procedure))
}

// Serve accepts connections from ln until Close. It returns nil after Close, else
// why it stopped.
func (s *Server) Serve(ln net.Listener) error {
	if err := s.http.Serve(callers{ln, admission.NewBytes(mostUnhandled)}); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve on %s: %w", ln.Addr(), err)
	}
	return nil
}

// begin notes a call, or says why it is not to be carried out.
func (s *Server) begin(k kind) (refusal *pb.ErrorDetail, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return closed, "this member is stopping"
	case !s.take(k, s.most[k]):
		return s.busy(k, s.most[k])
	}
	return nil, ""
}

// take notes a call, unless so many of its kind are under way or s is closed. s.mu is held.
func (s *Server) take(k kind, most int) bool {
	if s.closed || s.open[k] >= most {
		return false
	}
	s.calls++
	s.open[k]++
	return true
}

func (s *Server) end(k kind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls--
	s.open[k]--
	s.answered = time.Now()
	if s.closed && s.calls == 0 {
		close(s.ended)
	}
}

// closed says that this member does nothing: ask another one.
var closed = &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_CLOSED}

// refuse answers a call that this node does not carry out. The detail says that
// nothing was done: without one the caller could not know.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, detail *pb.ErrorDetail, why string) {
	// An error of writing means that the caller is gone.
	_ = s.stopped.Write(w, r, Error(detail, why))
}

// drain waits until the answers have been read and all connections are closed, at
// most until ctx ends, or answerTimeout after the last handler returned: connections
// that only lie idle take a second to close by themselves.
//
// Shutdown tells the HTTP/2 connections that exist to finish. It does not tell
// one that begins just then, but waits for it, so it is asked again.
func (s *Server) drain(ctx context.Context) {
	for ctx.Err() == nil {
		round, cancel := context.WithTimeout(ctx, drainRound)
		err := s.http.Shutdown(round)
		cancel()
		if err == nil { // links are not its business
			select {
			case <-s.ended:
			case <-ctx.Done():
			}
			return
		}
		s.mu.Lock()
		read := s.calls == 0 && time.Since(s.answered) > answerTimeout
		s.mu.Unlock()
		if read {
			return
		}
	}
}

// Close refuses new calls, cancels the contexts of those under way, gives them
// until ctx ends to answer, closes all connections and waits for the handlers.
// It is an error if some have not returned a second later; they are left
// behind. Idempotent.
func (s *Server) Close(ctx context.Context) error {
	s.mu.Lock()
	if !s.closed && s.calls == 0 {
		close(s.ended)
	}
	s.closed = true
	s.mu.Unlock()
	s.cancel()
	s.drain(ctx)
	s.cut()
	err := s.http.Close()
	late := time.NewTimer(lateTimeout)
	defer late.Stop()
	select {
	case <-s.ended:
	case <-late.C:
		s.mu.Lock()
		err = errors.Join(err, fmt.Errorf("close server: %d calls still run %v after their contexts ended", s.calls, lateTimeout))
		s.mu.Unlock()
	}
	return err
}
