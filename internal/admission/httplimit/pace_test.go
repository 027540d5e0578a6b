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

// noting is a paced connection that notes what it was told.
type noting struct {
	net.Conn
	told   string
	noSlot bool
	waits  atomic.Bool
}

func (c *noting) ChargeCall(pipelined bool) { c.told += fmt.Sprint("call ", pipelined) }
func (c *noting) Wait()                     { c.told += "wait" }
func (c *noting) IsQueued() bool            { return c.waits.Load() }
func (c *noting) TakePrioritySlot() bool    { return !c.noSlot }
func (c *noting) Prefer()                   { c.told += "prefer" }

type requestFor struct {
	connect.AnyRequest
	procedure string
}

func (r requestFor) Spec() connect.Spec { return connect.Spec{Procedure: r.procedure} }
func (r requestFor) Any() any           { return nil }

// Neither a refused renewal nor another call brings a connection forward.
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
		conn := &noting{}
		ctx := withConn(t.Context(), conn)
		call := priorityInterceptor{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, c.err })
		if _, err := call(ctx, requestFor{procedure: c.procedure}); !errors.Is(err, c.err) || conn.told != c.want {
			t.Errorf("%s: got %q, %v, want %q, %v", c.procedure, conn.told, err, c.want, c.err)
		}
	}
}

func TestPacing_OnlyMembersNeedNoSlot(t *testing.T) {
	var _ Paced = (*admission.Conn)(nil)
	for procedure, want := range map[string]string{raftleasev1connect.LeaseServiceRenewProcedure: "", raftleasev1connect.PeerServiceHelloProcedure: "prefer"} {
		conn := &noting{noSlot: true}
		call := priorityInterceptor{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, nil })
		if _, err := call(withConn(t.Context(), conn), requestFor{procedure: procedure}); err != nil || conn.told != want {
			t.Errorf("%s: got %q, %v, want %q", procedure, conn.told, err, want)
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
		conn := &noting{}
		call := priorityInterceptor{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) {
			return connect.NewResponse(&pb.RenewManyResponse{Results: c.results}), nil
		})
		_, err := call(withConn(t.Context(), conn), requestFor{procedure: raftleasev1connect.LeaseServiceRenewManyProcedure})
		if err != nil || conn.told != c.want {
			t.Errorf("%v: got %q, %v, want %q", c.results, conn.told, err, c.want)
		}
	}
}

type discarding struct{ connect.StreamingHandlerConn }

func (discarding) Send(any) error { return nil }

// One write wakes all watchers, so each event waits for idle time.
func TestPacing_EventsWait(t *testing.T) {
	conn := &noting{}
	if err := (pacedStream{discarding{}, conn}).Send(&pb.Lease{Data: make([]byte, 64<<10)}); err != nil || conn.told != "wait" {
		t.Errorf("got %v, %q", err, conn.told)
	}
}
