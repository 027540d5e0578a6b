package rpc

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/raftlease/raftlease/internal/admission"
	"github.com/raftlease/raftlease/internal/async"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// noting is a paced connection that notes what it was told.
type noting struct {
	net.Conn
	told   string
	noSeat bool
	waits  atomic.Bool
}

func (c *noting) Call(pipelined bool) { c.told += fmt.Sprint("call ", pipelined) }
func (c *noting) Wait()               { c.told += "wait" }
func (c *noting) Waits() bool         { return c.waits.Load() }
func (c *noting) Seat() bool          { return !c.noSeat }
func (c *noting) Prefer()             { c.told += "prefer" }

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
		ctx := withCaller(t.Context(), conn)
		call := pacing{}.WrapUnary(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, c.err })
		if _, err := call(ctx, requestFor{procedure: c.procedure}); !errors.Is(err, c.err) || conn.told != c.want {
			t.Errorf("%s: got %q, %v, want %q, %v", c.procedure, conn.told, err, c.want, c.err)
		}
	}
}

func TestPacing_OnlyMembersNeedNoSeat(t *testing.T) {
	var _ paced = (*admission.Paced)(nil)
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

type discarding struct{ connect.StreamingHandlerConn }

func (discarding) Send(any) error { return nil }

// One write wakes all watchers, so each event waits for idle time.
func TestPacing_EventsWait(t *testing.T) {
	conn := &noting{}
	if err := (pacedStream{discarding{}, conn}).Send(&pb.Lease{Data: make([]byte, 64<<10)}); err != nil || conn.told != "wait" {
		t.Errorf("got %v, %q", err, conn.told)
	}
}

type hijackable struct {
	http.ResponseWriter
	conn net.Conn
}

func (w hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return w.conn, bufio.NewReadWriter(bufio.NewReader(w.conn), nil), nil
}

// G8: a member that holds up its own reader does not take that for the silence of the caller, whose waiters would
// lose their places.
func TestPacing_IsNoSilenceOfALink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, member := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, caller) }()
		request, _ := encodeRequest(linkAcquire, 0, &pb.AcquireRequest{Wait: true})
		head := append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), 1)
		go caller.Write(append(binary.BigEndian.AppendUint64(head, 1), request...))
		n, conn := &node{}, &noting{}
		s := NewServer(ServerConfig{Lease: n, Cluster: n, Peer: n, Start: func(t *async.Task, _ time.Duration, _ proto.Message, done func(proto.Message, error)) {
			t.Go(func(ctx context.Context) { <-ctx.Done(); done(nil, ctx.Err()) })
		}})
		r := httptest.NewRequestWithContext(withCaller(t.Context(), conn), http.MethodGet, linkPath, nil)
		r.Header.Set("Upgrade", linkProtocol)
		conn.waits.Store(true)
		began := time.Now()
		time.AfterFunc(time.Minute, func() { conn.waits.Store(false) })
		if s.serveLink(hijackable{conn: member}, r, admission.NewBytes(maxUnread)); time.Since(began) < time.Minute {
			t.Errorf("the link ended after %v, while it was not read", time.Since(began))
		}
	})
}
