package rpc

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/internal/intake"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// noting is a paced connection that notes what it was told.
type noting struct {
	net.Conn
	told   string
	noSeat bool
}

func (c *noting) Wait()      { c.told += "wait" }
func (c *noting) Seat() bool { return !c.noSeat }
func (c *noting) Prefer()    { c.told += "prefer" }

type requestFor struct {
	connect.AnyRequest
	procedure string
}

func (r requestFor) Spec() connect.Spec { return connect.Spec{Procedure: r.procedure} }

// Neither a refused renewal nor another call brings a connection forward.
func TestPacing_PrefersHolders(t *testing.T) {
	for _, c := range []struct {
		procedure string
		err       error
		want      string
	}{
		{raftleasev1connect.LeaseServiceRenewProcedure, nil, "prefer"},
		{raftleasev1connect.LeaseServiceRenewProcedure, errors.New("lost"), ""},
		{raftleasev1connect.ClusterServiceStatusProcedure, nil, ""},
	} {
		conn := &noting{}
		call := pacing{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, c.err })
		if _, err := call(withCaller(t.Context(), conn), requestFor{procedure: c.procedure}); !errors.Is(err, c.err) || conn.told != c.want {
			t.Errorf("%s: got %q, %v, want %q, %v", c.procedure, conn.told, err, c.want, c.err)
		}
	}
}

func TestPacing_OnlyMembersNeedNoSeat(t *testing.T) {
	var _ paced = (*intake.Paced)(nil)
	for procedure, want := range map[string]string{raftleasev1connect.LeaseServiceRenewProcedure: "", raftleasev1connect.PeerServiceHelloProcedure: "prefer"} {
		conn := &noting{noSeat: true}
		call := pacing{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, nil })
		if _, err := call(withCaller(t.Context(), conn), requestFor{procedure: procedure}); err != nil || conn.told != want {
			t.Errorf("%s: got %q, %v, want %q", procedure, conn.told, err, want)
		}
	}
}

// RenewMany succeeds even if it renews nothing, and anybody can send that.
func TestPacing_RenewManyHasToRenew(t *testing.T) {
	refused, renewed := &pb.RenewResult{Error: closed}, &pb.RenewResult{Renewed: &pb.RenewResponse{}}
	for _, c := range []struct {
		results []*pb.RenewResult
		want    string
	}{{nil, ""}, {[]*pb.RenewResult{refused}, ""}, {[]*pb.RenewResult{refused, renewed}, "prefer"}} {
		conn := &noting{}
		call := pacing{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) {
			return connect.NewResponse(&pb.RenewManyResponse{Results: c.results}), nil
		})
		_, err := call(withCaller(t.Context(), conn), requestFor{procedure: raftleasev1connect.LeaseServiceRenewManyProcedure})
		if err != nil || conn.told != c.want {
			t.Errorf("%v: got %q, %v, want %q", c.results, conn.told, err, c.want)
		}
	}
}

func TestPacing_LinksWaitUntilTheyHold(t *testing.T) {
	conn := &noting{}
	p := &linkPacing{conn: conn}
	for range mostInVain {
		p.answered(&pb.RenewResponse{}, errors.New("lost"))
	}
	admits := func(flood bool, told string) {
		t.Helper()
		if got := p.admit(); got != flood || conn.told != told {
			t.Errorf("got %v, %q, want %v, %q", got, conn.told, flood, told)
		}
		conn.told = ""
	}
	admits(false, "")
	p.answered(&pb.ReleaseResponse{}, nil)
	admits(true, "wait")
	p.answered(&pb.RenewResponse{}, nil)
	admits(false, "prefer")
}

func TestPacing_RenewalsThatOverlapCountOnce(t *testing.T) {
	conn, more := &noting{}, 3
	var call connect.UnaryFunc
	call = pacing{}.WrapUnary(func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		if more--; more < 0 {
			return nil, nil
		}
		return call(ctx, r)
	})
	ctx := withCaller(t.Context(), conn)
	for _, want := range []string{"prefer", "preferprefer"} {
		if _, err := call(ctx, requestFor{procedure: raftleasev1connect.LeaseServiceRenewProcedure}); err != nil || conn.told != want {
			t.Errorf("got %q, %v, want %q", conn.told, err, want)
		}
	}
}

func TestPacing_GrantsEarnAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &noting{}
		ctx := withCaller(t.Context(), conn)
		call := pacing{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, nil })
		for _, c := range []struct {
			after     time.Duration
			procedure string
			want      int
		}{
			{0, raftleasev1connect.LeaseServiceAcquireProcedure, grantBurst},
			{0, raftleasev1connect.LeaseServiceRenewProcedure, 100},
			{grantPause, raftleasev1connect.LeaseServiceAcquireAllProcedure, 1},
			{time.Hour, raftleasev1connect.LeaseServiceAcquireProcedure, grantBurst},
		} {
			time.Sleep(c.after)
			conn.told = ""
			for range 100 {
				_, _ = call(ctx, requestFor{procedure: c.procedure})
			}
			if got := strings.Count(conn.told, "prefer"); got != c.want {
				t.Errorf("%s after %v: %d of 100 earned the priority, want %d", c.procedure, c.after, got, c.want)
			}
		}
	})
}
