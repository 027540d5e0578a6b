package httplimit

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// Paced is a connection whose reads are delayed in favor of holders and members. admission.Conn implements it.
type Paced interface {
	Wait()
	IsQueued() bool
	ChargeCall(pipelined bool)
	TakePrioritySlot() bool
	Prefer()
}

// PacedOf returns the connection of a request's context, or nil if it is not paced.
func PacedOf(ctx context.Context) Paced {
	p, _ := Conn(ctx).(Paced)
	return p
}

// priorityInterceptor gives the connections of holders and members priority.
type priorityInterceptor struct{}

// WrapUnary implements connect.Interceptor. The server cannot classify a request before reading it. So it gives
// priority to a connection on which a grant, a renewal or a member's discovery probe has just succeeded.
func (priorityInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, r)
		if p, procedure := PacedOf(ctx), r.Spec().Procedure; p != nil && err == nil &&
			(procedure == raftleasev1connect.PeerServiceHelloProcedure || (grantedOrRenewed(procedure, res) && p.TakePrioritySlot())) {
			p.Prefer()
		}
		return res, err
	}
}

// grantedOrRenewed reports whether a successful call of procedure has granted or renewed a lease.
func grantedOrRenewed(procedure string, res connect.AnyResponse) bool {
	switch procedure {
	case raftleasev1connect.LeaseServiceAcquireProcedure, raftleasev1connect.LeaseServiceAcquireAllProcedure,
		raftleasev1connect.LeaseServiceAwaitProcedure, raftleasev1connect.LeaseServiceRenewProcedure:
		return true
	case raftleasev1connect.LeaseServiceRenewManyProcedure:
		many, _ := res.Any().(*pb.RenewManyResponse)
		return slices.ContainsFunc(many.GetResults(), func(r *pb.RenewResult) bool { return r.GetError() == nil })
	}
	return false
}

// WrapStreamingClient implements connect.Interceptor.
func (priorityInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (priorityInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, stream connect.StreamingHandlerConn) error {
		if p := PacedOf(ctx); p != nil {
			stream = pacedStream{stream, p}
		}
		return next(ctx, stream)
	}
}

// pacedStream waits for a free processor before it encodes each message, because one event wakes all watchers.
type pacedStream struct {
	connect.StreamingHandlerConn
	conn Paced
}

// Send implements connect.StreamingHandlerConn.
func (s pacedStream) Send(m any) error {
	s.conn.Wait()
	return s.StreamingHandlerConn.Send(m)
}
