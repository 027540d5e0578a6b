package httplimit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/internal/admission"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// recordingConn is a Paced connection that records the calls of its methods.
type recordingConn struct {
	net.Conn
	calls  string
	noSlot bool
	waits  atomic.Bool
}

func (c *recordingConn) ChargeCall(pipelined bool) { c.calls += fmt.Sprint("call ", pipelined) }
func (c *recordingConn) Wait()                     { c.calls += "wait" }
func (c *recordingConn) IsQueued() bool            { return c.waits.Load() }
func (c *recordingConn) TakePrioritySlot() bool    { return !c.noSlot }
func (c *recordingConn) Prefer()                   { c.calls += "prefer" }

type requestFor struct {
	connect.AnyRequest
	procedure string
}

func (r requestFor) Spec() connect.Spec { return connect.Spec{Procedure: r.procedure} }
func (r requestFor) Any() any           { return nil }

// Only a successful grant or renewal gives a connection priority.
func TestPacing_PrefersHolders(t *testing.T) {
	for _, c := range []struct {
		procedure string
		err       error
		want      string
	}{
		{raftleasev1connect.LeaseServiceRenewProcedure, nil, "prefer"},
		{raftleasev1connect.LeaseServiceAcquireProcedure, nil, "prefer"},
		{raftleasev1connect.LeaseServiceRenewProcedure, errors.New("lost"), ""},
		{raftleasev1connect.ClusterServiceStatusProcedure, nil, ""},
	} {
		conn := &recordingConn{}
		ctx := withConn(t.Context(), conn)
		call := priorityInterceptor{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, c.err })
		if _, err := call(ctx, requestFor{procedure: c.procedure}); !errors.Is(err, c.err) || conn.calls != c.want {
			t.Errorf("%s: got %q, %v, want %q, %v", c.procedure, conn.calls, err, c.want, c.err)
		}
	}
}

func TestPacing_OnlyMembersNeedNoSlot(t *testing.T) {
	var _ Paced = (*admission.Conn)(nil)
	for procedure, want := range map[string]string{raftleasev1connect.LeaseServiceRenewProcedure: "", raftleasev1connect.PeerServiceHelloProcedure: "prefer"} {
		conn := &recordingConn{noSlot: true}
		call := priorityInterceptor{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, nil })
		if _, err := call(withConn(t.Context(), conn), requestFor{procedure: procedure}); err != nil || conn.calls != want {
			t.Errorf("%s: got %q, %v, want %q", procedure, conn.calls, err, want)
		}
	}
}

// RenewMany succeeds even if it renews nothing, and any client can send that.
func TestPacing_RenewManyHasToRenew(t *testing.T) {
	refused, renewed := &pb.RenewResult{Error: &pb.ErrorDetail{}}, &pb.RenewResult{Renewed: &pb.RenewResponse{}}
	for _, c := range []struct {
		results []*pb.RenewResult
		want    string
	}{{nil, ""}, {[]*pb.RenewResult{refused}, ""}, {[]*pb.RenewResult{refused, renewed}, "prefer"}} {
		conn := &recordingConn{}
		call := priorityInterceptor{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) {
			return connect.NewResponse(&pb.RenewManyResponse{Results: c.results}), nil
		})
		_, err := call(withConn(t.Context(), conn), requestFor{procedure: raftleasev1connect.LeaseServiceRenewManyProcedure})
		if err != nil || conn.calls != c.want {
			t.Errorf("%v: got %q, %v, want %q", c.results, conn.calls, err, c.want)
		}
	}
}

type discardStream struct{ connect.StreamingHandlerConn }

func (discardStream) Send(any) error { return nil }

// One write wakes all watchers, so each event waits for idle time.
func TestPacing_EventsWait(t *testing.T) {
	conn := &recordingConn{}
	if err := (pacedStream{discardStream{}, conn}).Send(&pb.Lease{Data: make([]byte, 64<<10)}); err != nil || conn.calls != "wait" {
		t.Errorf("got %v, %q", err, conn.calls)
	}
}
