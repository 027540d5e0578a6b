package rpc

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/raftlease/raftlease/internal/admission/httplimit"
	"github.com/raftlease/raftlease/transport/link"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

const (
	// A call opens its link if busyCalls HTTP responses have just arrived within busyWindow, or if that many
	// acquires are waiting. A client with a few leases gains nothing from a second connection.
	busyCalls  = 8
	busyWindow = time.Second

	// linkRetryDelay is the time until the next attempt after a failed upgrade. A proxy may not support upgrades.
	linkRetryDelay = 10 * time.Second
)

// Lease returns a client of the lease service at addr. Reuse it: when it is busy, it opens multiplexed
// connections (links), on which acquires, renewals and releases cost less than over HTTP.
func (o *Cluster) Lease(addr string) raftleasev1connect.LeaseServiceClient {
	l := &linkClient{cluster: o, addr: addr}
	l.LeaseServiceClient = o.clients.lease(addr, connect.UnaryInterceptorFunc(l.countResponses))
	return l
}

// linkClient is a lease service client that uses links as well as HTTP. Only blocking acquires wait for a link to
// be opened.
type linkClient struct {
	raftleasev1connect.LeaseServiceClient // over HTTP
	cluster                               *Cluster
	addr                                  string
	waiters                               atomic.Int64

	// Renewals share their link with nothing: other calls would use up the priority that renewals earn
	// (see package httplimit). Acquires and releases stay together, and so in order.
	renewals, changes managedLink

	mu            sync.Mutex
	httpResponses int // counted since windowStart
	windowStart   time.Time
	busyAt        time.Time // when httpResponses was last busyCalls or more
}

// managedLink holds one link and the state of the attempts to open it. linkClient.mu guards retryAt and opened.
type managedLink struct {
	link    atomic.Pointer[link.Conn] // nil while there is none
	retryAt time.Time                 // no link is opened before this time
	opened  chan struct{}             // closed when the latest attempt has succeeded or failed
}

// Acquire implements raftleasev1connect.LeaseServiceClient. On a link, a waiter costs the member a tenth of the
// memory, and the member admits eight times as many.
func (l *linkClient) Acquire(ctx context.Context, r *pb.AcquireRequest) (*pb.AcquireResponse, error) {
	if r.GetWait() {
		defer l.waiters.Add(-1)
		if l.waiters.Add(1) > busyCalls {
			select {
			case <-l.open(&l.changes):
			case <-ctx.Done():
			}
		}
	}
	return send(ctx, l, linkAcquire, r, l.LeaseServiceClient.Acquire)
}

// Renew implements raftleasev1connect.LeaseServiceClient.
func (l *linkClient) Renew(ctx context.Context, r *pb.RenewRequest) (*pb.RenewResponse, error) {
	return send(ctx, l, linkRenew, r, l.LeaseServiceClient.Renew)
}

// Release implements raftleasev1connect.LeaseServiceClient.
func (l *linkClient) Release(ctx context.Context, r *pb.ReleaseRequest) (*pb.ReleaseResponse, error) {
	return send(ctx, l, linkRelease, r, l.LeaseServiceClient.Release)
}

// messagePtr is a pointer to the generated type T.
type messagePtr[T any] interface {
	*T
	proto.Message
}

// send makes one call. It falls back to HTTP only if the link has certainly not executed the call, so the call is
// executed at most once (G6).
func send[T any, Response messagePtr[T], Request proto.Message](
	ctx context.Context, l *linkClient, procedure byte, r Request, overHTTP func(context.Context, Request) (Response, error),
) (Response, error) {
	managed := &l.changes
	if procedure == linkRenew {
		managed = &l.renewals
	}
	if c := managed.link.Load(); c != nil {
		res := Response(new(T))
		switch err := callOverLink(ctx, c, procedure, r, res); {
		case err == nil:
			if procedure == linkAcquire { // a grant on a link earns no priority for renewals over HTTP
				l.open(&l.renewals)
			}
			return res, nil
		case !errors.Is(err, errDeclined):
			return nil, err
		case ctx.Err() != nil:
			return nil, notSentError{context.Cause(ctx)}
		}
	} else if l.busy() { // if this attempt gets stuck behind other calls, the retry has a link
		l.open(managed)
	}
	res, err := overHTTP(ctx, r)
	if isNormalResult(err) && l.busy() {
		l.open(managed)
		if err == nil && procedure == linkAcquire {
			l.open(&l.renewals)
		}
	}
	return res, err
}

// callOverLink sends r and fills res with the response. It returns errDeclined if the call was not executed.
func callOverLink(ctx context.Context, c *link.Conn, procedure byte, r, res proto.Message) error {
	request, err := encodeRequest(procedure, Timeout(ctx), r)
	if err != nil {
		return errDeclined
	}
	response, err := c.Call(ctx, request)
	switch {
	case err == nil:
		return decodeResponse(response, res)
	case link.NotSent(err):
		return errDeclined
	}
	return err
}

// isNormalResult reports whether err is a routine result of a call, from a member that would accept a link.
func isNormalResult(err error) bool {
	if err == nil {
		return true
	}
	code := Detail(err).GetCode()
	return code == pb.ErrorCode_ERROR_CODE_HELD || code == pb.ErrorCode_ERROR_CODE_NOT_FOUND
}

// countResponses is the interceptor that counts HTTP responses.
func (l *linkClient) countResponses(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, r)
		if !isNormalResult(err) {
			return res, err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		now := time.Now()
		if now.Sub(l.windowStart) > busyWindow {
			l.windowStart, l.httpResponses = now, 0
		}
		l.httpResponses++
		if l.httpResponses >= busyCalls {
			l.busyAt = now
		}
		return res, err
	}
}

// busy reports whether the client makes enough calls to benefit from a link.
func (l *linkClient) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.busyAt) < busyWindow
}

// open starts to open a link, unless it is open or a recent attempt forbids that. The returned channel is closed
// when the attempt has succeeded or failed. The error is dropped: calls then go over HTTP, which reports any
// problem with the member.
func (l *linkClient) open(managed *managedLink) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if managed.opened != nil && (managed.link.Load() != nil || time.Now().Before(managed.retryAt)) {
		return managed.opened
	}
	opened := make(chan struct{})
	managed.retryAt, managed.opened = time.Now().Add(linkRetryDelay), opened
	go func() { // ends when Clients.Close closes its connection, like the goroutines of net/http
		c, err := l.connect()
		managed.link.Store(c)
		if !errors.Is(err, errNoUpgrade) { // an unavailable or stopping member may be back soon
			l.mu.Lock()
			managed.retryAt = time.Time{}
			l.mu.Unlock()
		}
		close(opened)
		if c != nil {
			_ = c.Run(func() { managed.link.CompareAndSwap(c, nil) })
		}
	}()
	return opened
}

var errNoUpgrade = errors.New("link upgrade failed")

// connect returns a new link, which is bound to this client's cluster.
func (l *linkClient) connect() (*link.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	if !l.cluster.Known() {
		_, err := l.cluster.clients.Cluster(l.addr).Status(OfOwnCluster(ctx), &pb.StatusRequest{})
		if !l.cluster.Known() {
			return nil, cmp.Or(err, errors.New("the member has not joined a cluster yet"))
		}
	}
	conn, err := l.cluster.clients.conns.dial(ctx, l.addr)
	if err != nil {
		return nil, err
	}
	if err := upgrade(conn, l.addr, *l.cluster.id.Load()); err != nil {
		conn.Close()
		return nil, fmt.Errorf("%w: %w", errNoUpgrade, err)
	}
	return link.Calling(conn, link.Config{MaxCalls: maxLinkCalls, MaxRequest: httplimit.MaxRequest, Idle: idleTimeout}), nil
}

// upgrade asks the member at addr to turn conn into a link for the cluster with this ID.
func upgrade(conn net.Conn, addr, cluster string) error {
	r, err := http.NewRequest(http.MethodGet, "http://"+addr+linkPath, nil)
	if err != nil {
		return err
	}
	r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {linkProtocol}, clusterHeader: {cluster}}
	conn.SetDeadline(time.Now().Add(dialTimeout))
	if err := r.Write(conn); err != nil {
		return err
	}
	in := bufio.NewReader(io.LimitReader(conn, httplimit.MaxRequest))
	res, err := http.ReadResponse(in, r)
	if err != nil {
		return err
	}
	if res.StatusCode != http.StatusSwitchingProtocols || res.Header.Get("Upgrade") != linkProtocol || in.Buffered() > 0 {
		return fmt.Errorf("unexpected response %q", res.Status)
	}
	return conn.SetDeadline(time.Time{})
}
