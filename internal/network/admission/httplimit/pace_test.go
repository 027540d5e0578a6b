package httplimit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/internal/network/admission"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// recordingConn is a Paced connection that records the calls of its methods.
type recordingConn struct {
	net.Conn
	callLog string
	noSlot  bool
	queued  atomic.Bool
}

func (c *recordingConn) ChargeCall(pipelined bool) { c.callLog += fmt.Sprint("call ", pipelined) }
func (c *recordingConn) Wait()                     { c.callLog += "wait" }
func (c *recordingConn) IsQueued() bool            { return c.queued.Load() }
func (c *recordingConn) TakePrioritySlot() bool    { return !c.noSlot }
func (c *recordingConn) Prefer()                   { c.callLog += "prefer" }

type fakeRequest struct {
	connect.AnyRequest
	procedure string
}

func (r fakeRequest) Spec() connect.Spec { return connect.Spec{Procedure: r.procedure} }
func (r fakeRequest) Any() any           { return nil }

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
		if _, err := call(ctx, fakeRequest{procedure: c.procedure}); !errors.Is(err, c.err) || conn.callLog != c.want {
			t.Errorf("%s: got %q, %v, want %q, %v", c.procedure, conn.callLog, err, c.want, c.err)
		}
	}
}

func TestPacing_OnlyMembersNeedNoSlot(t *testing.T) {
	var _ Paced = (*admission.Conn)(nil)
	for procedure, want := range map[string]string{raftleasev1connect.LeaseServiceRenewProcedure: "", raftleasev1connect.PeerServiceHelloProcedure: "prefer"} {
		conn := &recordingConn{noSlot: true}
		call := priorityInterceptor{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, nil })
		if _, err := call(withConn(t.Context(), conn), fakeRequest{procedure: procedure}); err != nil || conn.callLog != want {
			t.Errorf("%s: got %q, %v, want %q", procedure, conn.callLog, err, want)
		}
	}
}

// RenewMany succeeds even if it renews no lease, and any client can send such a call. So success alone gives no
// priority.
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
		_, err := call(withConn(t.Context(), conn), fakeRequest{procedure: raftleasev1connect.LeaseServiceRenewManyProcedure})
		if err != nil || conn.callLog != c.want {
			t.Errorf("%v: got %q, %v, want %q", c.results, conn.callLog, err, c.want)
		}
	}
}

type discardStream struct{ connect.StreamingHandlerConn }

func (discardStream) Send(any) error { return nil }

// One write wakes all watchers, so each event waits for a free processor before it is sent.
func TestPacing_EventsWait(t *testing.T) {
	conn := &recordingConn{}
	if err := (pacedStream{discardStream{}, conn}).Send(&pb.Lease{Data: make([]byte, 64<<10)}); err != nil || conn.callLog != "wait" {
		t.Errorf("got %v, %q", err, conn.callLog)
	}
}
