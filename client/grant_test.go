package client_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// memberDelay is how long the members in these tests take to respond. A longer delay makes the tests more likely to
// detect a grant that counts from the wrong send time.
const memberDelay = 100 * time.Millisecond

// attemptSpan holds the times at which a member began and finished handling an attempt.
type attemptSpan struct{ began, ended time.Time }

// slowMember returns a member option that delays each acquire and renewal by memberDelay, and appends its times to
// attempts. The nth attempt fails if refuse(n) returns an error.
func slowMember(attempts *[]attemptSpan, refuse func(n int) error) func(*member) {
	var mu sync.Mutex
	return func(m *member) {
		m.intercept = func(_ context.Context, verb string) error {
			if verb != "acquire" && verb != "renew" && verb != "wait" {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			began := time.Now()
			<-time.After(memberDelay)
			err := refuse(len(*attempts))
			*attempts = append(*attempts, attemptSpan{began, time.Now()})
			return err
		}
	}
}

// wantCountedFrom checks that g's TTL counts from a time between earliest and latest.
func wantCountedFrom(t *testing.T, g lease.Grant, earliest, latest time.Time) {
	t.Helper()
	const tolerance = 20 * time.Millisecond // allows for an adjustment of the wall clock during the test
	before := time.Now()
	remaining := g.Remaining()
	after := time.Now()
	if upper := lease.Shorter(g.TTL) - before.Sub(latest); remaining > upper {
		t.Errorf("%v remain of %v, want at most %v: the response time counts against the TTL (G4)", remaining, g.TTL, upper)
	}
	if lower := lease.Shorter(g.TTL) - after.Sub(earliest) - tolerance; remaining < lower {
		t.Errorf("%v remain of %v, want at least %v: earlier attempts do not count against the TTL", remaining, g.TTL, lower)
	}
}

// G4, case 3: a slow response does not lengthen a grant, and a failed attempt does not shorten it.
func TestClient_GrantCountsFromTheSuccessfulAttempt(t *testing.T) {
	var attempts []attemptSpan
	firstFails := func(n int) error {
		if n%2 == 0 {
			return errRemoteUnavailable
		}
		return nil
	}
	m := startMember(t, newStore(t), slowMember(&attempts, firstFails))
	c := dial(t, client.Config{AttemptTimeout: testTimeout}, m.addr)
	g, err := c.Acquire(testContext(t), "x", "a", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	wantCountedFrom(t, g, attempts[0].ended, attempts[1].began)
	g, err = c.Renew(testContext(t), g, 2*time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	wantCountedFrom(t, g, attempts[2].ended, attempts[3].began)
	g, err = c.AcquireWait(testContext(t), "x", "a", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	wantCountedFrom(t, g, attempts[4].ended, attempts[5].began)
}

// cannedAcquire responds to every acquire with a fixed response.
type cannedAcquire struct {
	leaseService
	resp   *pb.AcquireResponse
	tokens []uint64 // the response to AcquireAll and Await
	permit uint32
}

func (l *cannedAcquire) Acquire(context.Context, *pb.AcquireRequest) (*pb.AcquireResponse, error) {
	return l.resp, nil
}

func (l *cannedAcquire) AcquireAll(context.Context, *pb.AcquireAllRequest) (*pb.AcquireAllResponse, error) {
	return &pb.AcquireAllResponse{Tokens: l.tokens}, nil
}

func (l *cannedAcquire) Await(context.Context, *pb.AwaitRequest) (*pb.AwaitResponse, error) {
	return &pb.AwaitResponse{Tokens: l.tokens, Permit: l.permit}, nil
}

// G4: the queue time is capped at the time for which the request was in flight.
func TestClient_CapsQueueTimeAtTimeInFlight(t *testing.T) {
	l := &cannedAcquire{resp: &pb.AcquireResponse{Token: 1, Parked: durationpb.New(time.Hour)}}
	m := startMember(t, newStore(t), func(m *member) { m.lease = l })
	g, err := dial(t, client.Config{}, m.addr).Acquire(testContext(t), "x", "a", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if upper := lease.Shorter(time.Minute); g.Remaining() > upper {
		t.Errorf("%v remain, want at most %v", g.Remaining(), upper)
	}
}

func TestClient_UsesTheGrantedTTL(t *testing.T) {
	for name, c := range map[string]struct{ reported, want time.Duration }{
		"shorter":  {30 * time.Second, 30 * time.Second},
		"missing":  {0, time.Minute},
		"negative": {-time.Second, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			l := &cannedAcquire{resp: &pb.AcquireResponse{Token: 1, Ttl: durationpb.New(c.reported)}}
			m := startMember(t, newStore(t), func(m *member) { m.lease = l })
			g, err := dial(t, client.Config{}, m.addr).Acquire(testContext(t), "x", "a", time.Minute)
			if err != nil || g.TTL != c.want || g.Remaining() > lease.Shorter(c.want) || g.Check() != nil {
				t.Errorf("got %+v, %v, with %v left, want ttl %v", g, err, g.Remaining(), c.want)
			}
		})
	}
}

// G2, G8: a response without a valid token does not become a grant.
func TestClient_RejectsAnInvalidToken(t *testing.T) {
	for _, token := range []uint64{0, lease.MaxToken + 1} {
		store := newStore(t)
		l := &cannedAcquire{resp: &pb.AcquireResponse{Token: token}}
		bad, good := startMember(t, store, func(m *member) { m.lease = l }), startMember(t, store)
		g, err := dial(t, client.Config{}, bad.addr, good.addr).Acquire(testContext(t), "x", "a", time.Minute)
		if err != nil || g.Token != 1 {
			t.Errorf("got token %d, %v, want that of the other member", g.Token, err)
		}
	}
}

func TestClient_AcquireAllRejectsInvalidTokens(t *testing.T) { // G2, G8
	for _, tokens := range [][]uint64{nil, {1}, {1, 0}, {1, 2, 3}} {
		store := newStore(t)
		bad, good := startMember(t, store, func(m *member) { m.lease = &cannedAcquire{tokens: tokens} }), startMember(t, store)
		g, err := dial(t, client.Config{}, bad.addr, good.addr).AcquireAll(testContext(t), []string{"x", "y"}, "a", time.Minute)
		if err != nil || len(g) != 2 || g[0].Token != 1 || g[1].Token != 2 || g[1].Name != "y" || g[1].TTL != time.Minute {
			t.Errorf("got %+v, %v, want those of the other member", g, err)
		}
	}
}
