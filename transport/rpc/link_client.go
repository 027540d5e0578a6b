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

	"google.golang.org/protobuf/proto"

	"github.com/raftlease/raftlease/transport/link"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

const (
	// A link is opened after busyCalls answers within busyTime, or when so many acquires wait. A client with
	// a few leases gains nothing from a second connection.
	busyCalls = 8
	busyTime  = time.Second

	// linkPause is the time until the next try when the upgrade has failed. A proxy may not pass it on.
	linkPause = 10 * time.Second
)

// Lease returns the lease service of the member at addr. Keep it: when it is used much, the calls of
// holders go over a link.
func (o *Cluster) Lease(addr string) raftleasev1connect.LeaseServiceClient {
	return &linked{LeaseServiceClient: o.clients.Lease(addr), cluster: o, addr: addr}
}

// linked is a lease service that has a link beside HTTP. Only acquires that wait anyway wait for one to be
// opened.
type linked struct {
	raftleasev1connect.LeaseServiceClient // over HTTP
	cluster                               *Cluster
	addr                                  string
	link                                  atomic.Pointer[link.Conn] // nil while there is none
	waiters                               atomic.Int64

	mu      sync.Mutex
	answers int           // over HTTP
	since   time.Time     // when they were 0
	next    time.Time     // before that no link is opened
	opened  chan struct{} // closed when the last try has worked or failed
}

// Acquire implements raftleasev1connect.LeaseServiceClient. On a link a waiter costs the member a
// tenth of the memory, and it takes eight times as many.
func (l *linked) Acquire(ctx context.Context, r *pb.AcquireRequest) (*pb.AcquireResponse, error) {
	if r.GetWait() {
		defer l.waiters.Add(-1)
		if l.waiters.Add(1) > busyCalls {
			select {
			case <-l.open():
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
	if c := l.link.Load(); c != nil {
		res := Response(new(T))
		switch err := overLink(ctx, c, procedure, r, res); {
		case err == nil:
			return res, nil
		case !errors.Is(err, errDeclined):
			return nil, err
		case ctx.Err() != nil:
			return nil, notSentError{context.Cause(ctx)}
		}
	}
	res, err := overHTTP(ctx, r)
	if err == nil && l.busy() {
		l.open()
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

// busy counts an answer over HTTP, and reports whether a link would pay.
func (l *linked) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.since) > busyTime {
		l.since, l.answers = now, 0
	}
	l.answers++
	return l.answers == busyCalls
}

// open opens a link, unless there is one or that was tried lately. The channel is closed when it has
// worked or failed. Why it has failed matters to nobody: calls go over HTTP, and tell what is wrong with
// the member.
func (l *linked) open() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.opened != nil && (l.link.Load() != nil || time.Now().Before(l.next)) {
		return l.opened
	}
	opened := make(chan struct{})
	l.next, l.opened = time.Now().Add(linkPause), opened
	go func() { // it ends with its connection at Clients.Close, as those of net/http do
		c, err := l.connect()
		l.link.Store(c)
		if !errors.Is(err, errNoUpgrade) { // a member that is away, or goes, may be back in a moment
			l.mu.Lock()
			l.next = time.Time{}
			l.mu.Unlock()
		}
		close(opened)
		if c != nil {
			_ = c.Run(func() { l.link.CompareAndSwap(c, nil) })
		}
	}()
	return opened
}

var errNoUpgrade = errors.New("no upgrade to a link")

// connect returns a new link, which is for the cluster of this client alone.
func (l *linked) connect() (*link.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	if !l.cluster.Known() {
		_, err := l.cluster.clients.Cluster(l.addr).Status(OfOwnCluster(ctx), &pb.StatusRequest{})
		if !l.cluster.Known() {
			return nil, cmp.Or(err, errors.New("the member is in no cluster yet"))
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
	return link.Calling(conn, link.Config{MaxCalls: maxLinkCalls, MaxRequest: maxSmall, Idle: idleTimeout}), nil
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
	in := bufio.NewReader(io.LimitReader(conn, maxSmall))
	res, err := http.ReadResponse(in, r)
	if err != nil {
		return err
	}
	if res.StatusCode != http.StatusSwitchingProtocols || res.Header.Get("Upgrade") != linkProtocol || in.Buffered() > 0 {
		return fmt.Errorf("upgrade to a link: %s", res.Status)
	}
	return conn.SetDeadline(time.Time{})
}
