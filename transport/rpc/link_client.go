package rpc

import (
	"bufio"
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
	// A link is opened after busyCalls answers within busyTime. A client with a few leases gains
	// nothing from a second connection.
	busyCalls = 8
	busyTime  = time.Second

	// linkPause is the least time between two tries to open one. A proxy may not pass it on.
	linkPause = 10 * time.Second
)

// Lease returns the lease service of the member at addr. Keep it: when it is used much, the calls of
// holders go over a link.
func (o *Cluster) Lease(addr string) raftleasev1connect.LeaseServiceClient {
	return &linked{LeaseServiceClient: o.clients.Lease(addr), cluster: o, addr: addr}
}

// linked is a lease service that has a link beside HTTP. No call waits for one to be opened.
type linked struct {
	raftleasev1connect.LeaseServiceClient // over HTTP
	cluster                               *Cluster
	addr                                  string
	link                                  atomic.Pointer[link.Conn] // nil while there is none

	mu      sync.Mutex
	answers int       // over HTTP
	since   time.Time // when they were 0
	tried   time.Time // to open a link
}

// Acquire implements raftleasev1connect.LeaseServiceClient. Acquires that wait leave most of a link
// to others.
func (l *linked) Acquire(ctx context.Context, r *pb.AcquireRequest) (*pb.AcquireResponse, error) {
	if c := l.link.Load(); r.GetWait() && c != nil && c.Calls() >= maxLinkCalls/4 {
		return l.LeaseServiceClient.Acquire(ctx, r)
	}
	return send(ctx, l, linkAcquire, r, l.LeaseServiceClient.Acquire)
}

// Renew implements raftleasev1connect.LeaseServiceClient.
func (l *linked) Renew(ctx context.Context, r *pb.RenewRequest) (*pb.RenewResponse, error) {
	return send(ctx, l, linkRenew, r, l.LeaseServiceClient.Renew)
}

// RenewMany implements raftleasev1connect.LeaseServiceClient.
func (l *linked) RenewMany(ctx context.Context, r *pb.RenewManyRequest) (*pb.RenewManyResponse, error) {
	return send(ctx, l, linkRenewMany, r, l.LeaseServiceClient.RenewMany)
}

// Release implements raftleasev1connect.LeaseServiceClient.
func (l *linked) Release(ctx context.Context, r *pb.ReleaseRequest) (*pb.ReleaseResponse, error) {
	return send(ctx, l, linkRelease, r, l.LeaseServiceClient.Release)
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
	if err == nil && l.needsLink() {
		go l.keep() // it ends with its connection at Clients.Close, as those of net/http do
	}
	return res, err
}

// overLink fills res with the answer to r. The error is errDeclined when nothing was done.
func overLink(ctx context.Context, c *link.Conn, procedure byte, r, res proto.Message) error {
	var timeout time.Duration
	if at, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(at), 1)
	}
	request, err := encodeRequest(procedure, timeout, r)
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

// needsLink counts an answer over HTTP, and reports whether it is time to open a link.
func (l *linked) needsLink() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.since) > busyTime {
		l.since, l.answers = now, 0
	}
	if l.answers++; l.answers < busyCalls || now.Sub(l.tried) < linkPause || l.link.Load() != nil || !l.cluster.Known() {
		return false
	}
	l.tried = now
	return true
}

// keep opens a link and runs it until it ends. Why there is none matters to nobody: calls go over
// HTTP, and tell what is wrong with the member.
func (l *linked) keep() {
	conn, err := l.cluster.clients.conns.dial(context.Background(), l.addr)
	if err != nil {
		return
	}
	defer conn.Close()
	if upgrade(conn, l.addr, *l.cluster.id.Load()) != nil {
		return
	}
	c := link.Calling(conn, link.Config{MaxCalls: maxLinkCalls, MaxRequest: maxSmall, Idle: idleTimeout})
	if l.link.CompareAndSwap(nil, c) {
		_ = c.Run(func() { l.link.Store(nil) })
	}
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
