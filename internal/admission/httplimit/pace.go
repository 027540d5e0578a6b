package rpc

import (
	"context"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// paced is a connection that gives way to holders and members; see admission.Paced.
type paced interface {
	Wait()
	Waits() bool
	Call(pipelined bool)
	Seat() bool
	Prefer()
}

// pacedOf returns the connection of the call that ctx belongs to, nil if it is not paced.
func pacedOf(ctx context.Context) (p paced) {
	if c, ok := ctx.Value(callerKey{}).(*caller); ok {
		p, _ = c.conn.(paced)
	}
	return p
}

// pacing is the interceptor by which holders come first.
type pacing struct{}

// WrapUnary implements connect.Interceptor. What comes on a connection is not known before it is
// read, so the connection is preferred on which a lease was just granted or renewed, or a member greeted.
func (pacing) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		p := pacedOf(ctx)
		if p == nil {
			return next(ctx, r)
		}
		res, err := next(ctx, r)
		switch {
		case err != nil:
		case r.Spec().Procedure == raftleasev1connect.PeerServiceHelloProcedure, holds(r.Spec().Procedure, res) && p.Seat():
			p.Prefer()
		}
		return res, err
	}
}

// holds reports whether res, the answer to a call of procedure, has granted or renewed a lease.
func holds(procedure string, res connect.AnyResponse) bool {
	switch procedure {
	case raftleasev1connect.LeaseServiceAcquireProcedure, raftleasev1connect.LeaseServiceAcquireAllProcedure,
		raftleasev1connect.LeaseServiceRenewProcedure:
		return true
	case raftleasev1connect.LeaseServiceRenewManyProcedure:
		many, _ := res.Any().(*pb.RenewManyResponse)
		return slices.ContainsFunc(many.GetResults(), func(r *pb.RenewResult) bool { return r.GetError() == nil })
	}
	return false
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

// linkPacing is pacing for a link.
type linkPacing struct {
	conn paced // may be nil
}

// heldUp reports whether the reader of the link waits.
func (p *linkPacing) heldUp() bool { return p.conn != nil && p.conn.Waits() }

// answered notes the end of a call.
func (p *linkPacing) answered(response proto.Message, err error) {
	if _, released := response.(*pb.ReleaseResponse); p.conn != nil && err == nil && !released {
		p.conn.Prefer()
	}
}
