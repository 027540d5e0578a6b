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
	// A call opens its link if HTTP has just brought busyCalls answers within busyTime, or when so many
	// acquires wait. A client with a few leases gains nothing from a second connection.
	busyCalls = 8
	busyTime  = time.Second

	// linkPause is the time until the next try when the upgrade has failed. A proxy may not pass it on.
	linkPause = 10 * time.Second
)

// Lease returns a client of the lease service at addr. Reuse it: when it is busy, it opens multiplexed
// connections (links), on which acquires, renewals and releases cost less than over HTTP.
func (o *Cluster) Lease(addr string) raftleasev1connect.LeaseServiceClient {
	l := &linked{cluster: o, addr: addr}
	l.LeaseServiceClient = o.clients.lease(addr, connect.UnaryInterceptorFunc(l.counting))
	return l
}

// linked is a lease service that has links beside HTTP. Only acquires that wait anyway wait for one to be
// opened.
type linked struct {
	raftleasev1connect.LeaseServiceClient // over HTTP
	cluster                               *Cluster
	addr                                  string
	waiters                               atomic.Int64

	// Renewals share their link with nothing: other calls would use up the priority that renewals earn
	// (see package httplimit). Acquires and releases stay together, and so in order.
	renewals, changes lane

	mu      sync.Mutex
	answers int       // over HTTP
	since   time.Time // when they were 0
	busyAt  time.Time // when they were last busyCalls or more
}

// lane is the place of one link. linked.mu guards next and opened.
type lane struct {
	link   atomic.Pointer[link.Conn] // nil while there is none
	next   time.Time                 // before that no link is opened
	opened chan struct{}             // closed when the last try has worked or failed
}

// Acquire implements raftleasev1connect.LeaseServiceClient. On a link a waiter costs the member a
// tenth of the memory, and it takes eight times as many.
func (l *linked) Acquire(ctx context.Context, r *pb.AcquireRequest) (*pb.AcquireResponse, error) {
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
func (l *linked) Renew(ctx context.Context, r *pb.RenewRequest) (*pb.RenewResponse, error) {
	return send(ctx, l, linkRenew, r, l.LeaseServiceClient.Renew)
}

// Release implements raftleasev1connect.LeaseServiceClient.
func (l *linked) Release(ctx context.Context, r *pb.ReleaseRequest) (*pb.ReleaseResponse, error) {
	return send(ctx, l, linkRelease, r, l.LeaseServiceClient.Release)
}

// message is a pointer to the generated type T.
type message[T any] interface {
	*T
	proto.Message
}

// send makes one call. It goes over HTTP only when it is certain that the link has not carried it,
// so it is carried out once at most (G6).
func send[T any, Response message[T], Request proto.Message](
	ctx context.Context, l *linked, procedure byte, r Request, overHTTP func(context.Context, Request) (Response, error),
) (Response, error) {
	way := &l.changes
	if procedure == linkRenew {
		way = &l.renewals
	}
	if c := way.link.Load(); c != nil {
		res := Response(new(T))
		switch err := overLink(ctx, c, procedure, r, res); {
		case err == nil:
			if procedure == linkAcquire { // this grant has earned its renewal no priority over HTTP
				l.open(&l.renewals)
			}
			return res, nil
		case !errors.Is(err, errDeclined):
			return nil, err
		case ctx.Err() != nil:
			return nil, notSentError{context.Cause(ctx)}
		}
	} else if l.busy() { // the link is there for the next attempt, if this one gets stuck behind other calls
		l.open(way)
	}
	res, err := overHTTP(ctx, r)
	if ordinary(err) && l.busy() {
		l.open(way)
		if err == nil && procedure == linkAcquire {
			l.open(&l.renewals)
		}
	}
	return res, err
}

// overLink fills res with the answer to r. The error is errDeclined when nothing was done.
func overLink(ctx context.Context, c *link.Conn, procedure byte, r, res proto.Message) error {
	request, err := encodeRequest(procedure, Timeout(ctx), r)
	if err != nil {
		return errDeclined
	}
	answer, err := c.Call(ctx, request)
	switch {
	case err == nil:
		return decodeAnswer(answer, res)
	case link.NotSent(err):
		return errDeclined
	}
	return err
}

// ordinary reports whether err is a usual end of a call, at a member that would take a link.
func ordinary(err error) bool {
	if err == nil {
		return true
	}
	code := Detail(err).GetCode()
	return code == pb.ErrorCode_ERROR_CODE_HELD || code == pb.ErrorCode_ERROR_CODE_NOT_FOUND
}

// counting counts the answers over HTTP.
func (l *linked) counting(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, r)
		if !ordinary(err) {
			return res, err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		now := time.Now()
		if now.Sub(l.since) > busyTime {
			l.since, l.answers = now, 0
		}
		if l.answers++; l.answers >= busyCalls {
			l.busyAt = now
		}
		return res, err
	}
}

// busy reports whether a link would pay.
func (l *linked) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.busyAt) < busyTime
}

// open opens a link, unless there is one or that was tried lately. The channel is closed when it has
// worked or failed. Why it has failed matters to nobody: calls go over HTTP, and tell what is wrong with
// the member.
func (l *linked) open(way *lane) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if way.opened != nil && (way.link.Load() != nil || time.Now().Before(way.next)) {
		return way.opened
	}
	opened := make(chan struct{})
	way.next, way.opened = time.Now().Add(linkPause), opened
	go func() { // it ends with its connection at Clients.Close, as those of net/http do
		c, err := l.connect()
		way.link.Store(c)
		if !errors.Is(err, errNoUpgrade) { // a member that is away, or goes, may be back in a moment
			l.mu.Lock()
			way.next = time.Time{}
			l.mu.Unlock()
		}
		close(opened)
		if c != nil {
			_ = c.Run(func() { way.link.CompareAndSwap(c, nil) })
		}
	}()
	return opened
}

var errNoUpgrade = errors.New("link upgrade failed")

// connect returns a new link, which is for the cluster of this client alone.
func (l *linked) connect() (*link.Conn, error) {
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

// upgrade asks the member at addr to take conn as a link for the cluster with this id.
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
