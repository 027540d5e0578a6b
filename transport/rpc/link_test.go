package rpc

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/raftlease/raftlease/internal/admission/httplimit"
	"github.com/raftlease/raftlease/internal/async"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/secure"
)

// The tokens with which a linkedPair's member says how a call has come.
const cameOverHTTP, cameOverLink = 1, 2

// linkedPair is a client that has a link to a member.
type linkedPair struct {
	*linkClient
	server *served
	id     atomic.Value // of the member's cluster
}

// start is ServerConfig.Start, for acquires.
func (n *node) start(t *async.Task, timeout time.Duration, request proto.Message, done func(proto.Message, error)) {
	r := request.(*pb.AcquireRequest)
	if r.Name == "panics" {
		done(n.Acquire(t.Context(), r))
	}
	t.Go(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		done(n.Acquire(ctx, r))
	})
}

// newLinkedPair has acquires with a name handled by do.
func newLinkedPair(t *testing.T, do func(context.Context, *pb.AcquireRequest) error) *linkedPair {
	t.Helper()
	n := &node{acquire: func(ctx context.Context, r *pb.AcquireRequest) (_ *pb.AcquireResponse, err error) {
		if r.Name != "" {
			err = do(ctx, r)
		}
		if _, ok := connect.CallInfoForHandlerContext(ctx); ok {
			return &pb.AcquireResponse{Token: cameOverHTTP}, err
		}
		return &pb.AcquireResponse{Token: cameOverLink}, err
	}}
	p := &linkedPair{}
	p.id.Store("ours")
	p.server = serveTo(t, secure.Peer{Role: secure.Client, Name: "orders"},
		ServerConfig{Lease: n, Start: n.start, Cluster: n, Peer: n, ClusterID: func() string { return p.id.Load().(string) }})
	t.Cleanup(func() {
		if err := p.server.Close(within(t)); err != nil {
			t.Error(err)
		}
	})
	p.linkClient = clients(t, dialTCP).OneCluster().Lease(p.server.addr).(*linkClient)
	for ctx := within(t); ; {
		res, err := p.Acquire(ctx, &pb.AcquireRequest{})
		if err != nil {
			t.Fatalf("no link: %v", err)
		}
		if res.Token == cameOverLink {
			return p
		}
	}
}

func (p *linkedPair) goes(t *testing.T, r *pb.AcquireRequest, want uint64) {
	t.Helper()
	if res, err := p.Acquire(within(t), r); res.GetToken() != want {
		t.Errorf("the call came by way %d with %v, want %d", res.GetToken(), err, want)
	}
}

func TestLink_HandlersKnowCallerAndDeadline(t *testing.T) {
	p := newLinkedPair(t, func(ctx context.Context, _ *pb.AcquireRequest) error {
		if at, ok := ctx.Deadline(); !ok || time.Until(at) > limit || Caller(ctx).Name != "orders" {
			t.Errorf("deadline %v, caller %+v", at, Caller(ctx))
		}
		return nil
	})
	p.goes(t, &pb.AcquireRequest{Name: "x"}, cameOverLink)
}

// G6: a call that may have been carried out says so, and is not repeated over HTTP.
func TestLink_Outcomes(t *testing.T) {
	var p atomic.Pointer[linkedPair]
	var calls atomic.Int32
	p.Store(newLinkedPair(t, func(ctx context.Context, r *pb.AcquireRequest) error {
		calls.Add(1)
		switch r.Name {
		case "refused":
			return Error(&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_HELD, Token: 7}, "held")
		case "panics":
			panic("on purpose")
		}
		p.Load().changes.link.Load().Abort(errors.New("cut"))
		<-ctx.Done()
		return nil
	}))
	for _, name := range []string{"refused", "panics", "cut"} {
		_, err := p.Load().Acquire(within(t), &pb.AcquireRequest{Name: name})
		if n := calls.Swap(0); err == nil || NotSent(err) || (Detail(err).GetToken() == 7) != (name == "refused") || n != 1 {
			t.Errorf("%s: %v with detail %v, after %d calls", name, err, Detail(err), n)
		}
	}
	p.Load().goes(t, &pb.AcquireRequest{}, cameOverHTTP)
}

// Those who wait leave room on the link, and calls on links leave room over HTTP. All get their answer
// when the member stops.
func TestLink_LeavesRoom(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	arrived := make(chan struct{})
	p := newLinkedPair(t, func(ctx context.Context, _ *pb.AcquireRequest) error {
		arrived <- struct{}{}
		<-ctx.Done()
		return Error(closedDetail, "stopping")
	})
	const most = 100
	p.server.leave(httplimit.LinkWaiter, most)
	var all sync.WaitGroup
	for range most {
		all.Go(func() {
			if _, err := p.Acquire(within(t), &pb.AcquireRequest{Name: "x", Wait: true}); Detail(err).GetCode() != closedDetail.Code {
				t.Errorf("got %v, want the handler's answer", err)
			}
		})
		await(t, "call", arrived)
	}
	p.goes(t, &pb.AcquireRequest{Wait: true}, cameOverHTTP)
	p.goes(t, &pb.AcquireRequest{}, cameOverLink)
	p.server.leave(httplimit.LinkAcquire, 0)
	p.goes(t, &pb.AcquireRequest{}, cameOverHTTP)
	if err := p.server.Close(within(t)); err != nil {
		t.Error(err)
	}
	all.Wait()
}

// G8: calls over HTTP that keep their places do not drive holders off their links.
func TestLink_HasPlacesBesideAFloodOverHTTP(t *testing.T) {
	p := newLinkedPair(t, nil)
	p.server.leave(httplimit.Other, 0)
	p.server.leave(httplimit.Urgent, 0)
	p.goes(t, &pb.AcquireRequest{}, cameOverLink)
	answered := make(chan []byte, 1)
	renewal, _ := encodeRequest(linkRenew, 0, &pb.RenewRequest{})
	if !p.server.startOnLink(async.New(t.Context()), "ours", nil, renewal, func(b []byte) { answered <- b }) {
		t.Error("a renewal is declined")
	}
}

// G1: nothing is carried out for a client of another cluster.
func TestLink_StaysWithItsCluster(t *testing.T) {
	p := newLinkedPair(t, nil)
	p.id.Store("theirs")
	if _, err := p.Acquire(within(t), &pb.AcquireRequest{}); !IsOtherCluster(err) {
		t.Errorf("got %v", err)
	}
}

func TestLink_IsNotForStrangers(t *testing.T) {
	n := &node{}
	s := serveTo(t, secure.Peer{}, ServerConfig{Lease: n, Cluster: n, Peer: n})
	defer s.Close(within(t))
	conn, err := dialTCP(within(t), s.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := upgrade(conn, s.addr, ""); err == nil || !strings.Contains(err.Error(), "403") {
		t.Errorf("got %v, want 403", err)
	}
}

// G8: garbage, and procedures of a later version.
func TestLink_DeclinesWhatItCannotRead(t *testing.T) {
	p := newLinkedPair(t, nil)
	for _, request := range []string{"", "\x01", "\x63\x00", "\x01\x00\xff", "\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"} {
		answer, err := p.changes.link.Load().Call(within(t), []byte(request))
		if err != nil || !errors.Is(decodeResponse(answer, nil), errDeclined) {
			t.Errorf("%q: got %q, %v", request, answer, err)
		}
	}
}

// Other versions read these bytes.
func TestLink_Format(t *testing.T) {
	request, _ := encodeRequest(linkRenew, 5, &pb.RenewRequest{Name: "x"})
	for want, got := range map[string][]byte{
		"\x02\x05\x0a\x01x":  request,
		"\x01\x08\x07":       encodeResponse(&pb.AcquireResponse{Token: 7}, nil),
		"\x02\x02\x08\x02no": encodeResponse(nil, Error(&pb.ErrorDetail{Code: 2}, "no")),
		"\x03no":             encodeResponse(nil, errors.New("no")),
		"\x04":               encodeResponse(nil, errDeclined),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// G6: only the word of the member makes an answer a success, a refusal or not done.
func FuzzLink_Answer(f *testing.F) {
	for _, seed := range []string{"", "\x01\x08\x07", "\x02\x02\x08\x02no", "\x02\xff", "\x04", "\x05"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		err := decodeResponse(b, &pb.AcquireResponse{})
		if err == nil && b[0] != linkSucceeded || Detail(err) != nil && b[0] != linkRefused || errors.Is(err, errDeclined) && b[0] != linkDeclined {
			t.Errorf("%q is read as %v", b, err)
		}
	})
}
