package client_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// hedgeClient is a client with a grant, whose members handle renewals as the test specifies.
type hedgeClient struct {
	*client.Client
	grant         lease.Grant
	renewalCounts []atomic.Int64 // number of renewals that each member has received
}

// overHTTPAndLink runs test twice: first with renewals over HTTP, and then with a link to the first member. Each
// function in members handles the renewals at one member, and the client tries the members in that order.
func overHTTPAndLink(t *testing.T, members []func(context.Context) error, test func(t *testNetwork, h *hedgeClient)) {
	for path, links := range map[string]int{"http": 0, "link": 2} {
		t.Run(path, func(t *testing.T) {
			withNetwork(t, func(t *testNetwork) {
				hosts := []string{"a", "b", "c", "d", "e"}[:len(members)]
				cluster, h := t.cluster("ours", hosts...), &hedgeClient{renewalCounts: make([]atomic.Int64, len(members))}
				var addrs []string
				for i, host := range hosts {
					addrs = append(addrs, addrOf(host))
					cluster.members[addrOf(host)].intercept = func(ctx context.Context, verb string) error {
						if verb != "renew" {
							return nil
						}
						h.renewalCounts[i].Add(1)
						return members[i](ctx)
					}
				}
				h.Client = t.client("client", addrs...)
				h.DisableTracking()
				for h.grant.Token == 0 || cluster.members[addrs[0]].usage("links of clients") < links {
					g, err := h.Acquire(testContext(t), "x", "holder", time.Minute)
					if err != nil {
						t.Fatal(err)
					}
					h.grant = g
				}
				test(t, h)
			})
		})
	}
}

// renew renews the grant. It returns how long the renewal took, and how long ago the successful attempt was sent.
func (h *hedgeClient) renew(timeout time.Duration) (took, age time.Duration, err error) {
	ctx, cancel := context.WithTimeout(bg, timeout)
	defer cancel()
	began := time.Now()
	g, err := h.Renew(ctx, h.grant, time.Minute)
	return time.Since(began), lease.Shorter(time.Minute) - g.Remaining(), err
}

func respondAfter(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return errRemoteUnknown
		}
	}
}

func respondUnavailable(context.Context) error { return errRemoteUnavailable }

// Rule 6: the grant counts from the slow attempt, not from a later one.
func TestHedge_TakesASlowResponse(t *testing.T) {
	members := []func(context.Context) error{respondAfter(7 * time.Second), hangUntilCanceled, hangUntilCanceled}
	overHTTPAndLink(t, members, func(t *testNetwork, h *hedgeClient) {
		took, age, err := h.renew(9 * time.Second)
		if err != nil || took != 7*time.Second || age != took {
			t.Errorf("%v after %v, with a grant that is %v old, want success after 7s", err, took, age)
		}
		for i := range h.renewalCounts {
			if n := h.renewalCounts[i].Load(); n != 1 {
				t.Errorf("member %d got %d renewals, want 1", i, n)
			}
		}
	})
}

func TestHedge_StaysWithTheMemberThatResponded(t *testing.T) {
	members := []func(context.Context) error{hangUntilCanceled, respondUnavailable, respondAfter(time.Second)}
	overHTTPAndLink(t, members, func(t *testNetwork, h *hedgeClient) {
		took, age, err := h.renew(9 * time.Second)
		if err != nil || took > 4*time.Second+100*time.Millisecond || age != time.Second {
			t.Errorf("%v after %v, with a grant that is %v old, want success after about 4s and 1s", err, took, age)
		}
		took, _, err = h.renew(9 * time.Second)
		if err != nil || took != time.Second {
			t.Errorf("next renewal: %v after %v, want success after 1s", err, took)
		}
	})
}

func TestHedge_GetsPastMoreHungMembersThanItWaitsFor(t *testing.T) {
	var inFlight atomic.Int64
	hang := func(ctx context.Context) error {
		if n := inFlight.Add(1); n > 3 {
			t.Errorf("%d attempts are in flight", n)
		}
		defer inFlight.Add(-1)
		return hangUntilCanceled(ctx)
	}
	overHTTPAndLink(t, []func(context.Context) error{hang, hang, hang, hang, respondAfter(0)}, func(t *testNetwork, h *hedgeClient) {
		took, _, err := h.renew(time.Hour)
		if err != nil || took > 21*time.Second {
			t.Errorf("%v after %v, want success after four times AttemptTimeout", err, took)
		}
	})
}

// G6: all attempts of one retry loop were not executed, but an attempt of the other loop may have been.
func TestHedge_ReportsAnUnknownOutcomeOfAnyLoop(t *testing.T) {
	silent := func(context.Context) error {
		time.Sleep(3 * time.Second)
		return errRemoteUnknown
	}
	overHTTPAndLink(t, []func(context.Context) error{silent, respondUnavailable}, func(t *testNetwork, h *hedgeClient) {
		for range 10 {
			if _, _, err := h.renew(2 * time.Second); !errors.Is(err, lease.ErrUnknownOutcome) {
				t.Errorf("got %v, want ErrUnknownOutcome", err)
			}
		}
		time.Sleep(3 * time.Second)
	})
}
