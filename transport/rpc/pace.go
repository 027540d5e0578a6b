package rpc

import (
	"context"
	"net"
	"net/http"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// paced is a connection that gives way to holders and members; see intake.Paced.
type paced interface {
	Wait()
	Prefer()
	Exempt()
}

// pacedOf returns the connection of the call that ctx belongs to, nil if it is not paced.
func pacedOf(ctx context.Context) (p paced) {
	if c, ok := ctx.Value(callerKey{}).(*caller); ok {
		p, _ = c.conn.(paced)
	}
	return p
}

// exemptLinks is an http.Server.ConnState. Links carry the renewals of busy holders, and have bounds
// of their own.
func exemptLinks(conn net.Conn, state http.ConnState) {
	if p, ok := conn.(paced); ok && state == http.StateHijacked {
		p.Exempt()
	}
}

// pacing is the interceptor by which holders come first.
type pacing struct{}

// WrapUnary implements connect.Interceptor. What comes on a connection is not known before it is
// read, so the connection is preferred on which a lease was just granted or renewed, or a member greeted.
func (pacing) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, r)
		switch p := pacedOf(ctx); {
		case p == nil:
		case ctx.Err() != nil: // thousands of waiters end with one connection
			p.Wait()
		case err == nil && prefers[r.Spec().Procedure]:
			p.Prefer()
		}
		return res, err
	}
}

var prefers = map[string]bool{
	raftleasev1connect.LeaseServiceAcquireProcedure:    true,
	raftleasev1connect.LeaseServiceAcquireAllProcedure: true,
	raftleasev1connect.LeaseServiceRenewProcedure:      true,
	raftleasev1connect.LeaseServiceRenewManyProcedure:  true,
	raftleasev1connect.PeerServiceHelloProcedure:       true,
}

// WrapStreamingClient implements connect.Interceptor.
func (pacing) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (pacing) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, stream connect.StreamingHandlerConn) error {
		if p := pacedOf(ctx); p != nil {
			stream = pacedStream{stream, p}
		}
		return next(ctx, stream)
	}
}

// pacedStream waits before it encodes a message: one event wakes all watchers.
type pacedStream struct {
	connect.StreamingHandlerConn
	conn paced
}

// Send implements connect.StreamingHandlerConn.
func (s pacedStream) Send(m any) error {
	s.conn.Wait()
	return s.StreamingHandlerConn.Send(m)
}
