package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// renewalBurst is a test fixture that renews many leases at once. Its member holds back all responses until every
// renewal has started.
type renewalBurst struct {
	client         *client.Client
	member         *member
	grants         []lease.Grant
	requestArrived chan struct{} // signaled when a request arrives
	allowResponses chan struct{} // close it to let the member respond
	requestCount   atomic.Int64
}

const burstSize = 300

func newRenewalBurst(t *testing.T, set ...func(*member)) *renewalBurst {
	c := &renewalBurst{requestArrived: make(chan struct{}, 1), allowResponses: make(chan struct{})}
	gate := func(m *member) {
		m.intercept = func(ctx context.Context, verb string) error {
			c.requestCount.Add(1)
			select {
			case c.requestArrived <- struct{}{}:
			default:
			}
			<-c.allowResponses
			return nil
		}
	}
	c.member = startMember(t, newStore(t), append([]func(*member){gate}, set...)...)
	for i := range burstSize {
		g, err := c.member.store.Acquire(bg, fmt.Sprint("job ", i), "a", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		c.grants = append(c.grants, g)
	}
	c.client = dial(t, client.Config{AttemptTimeout: testTimeout}, c.member.addr)
	return c
}

// renewAll renews all grants for an hour.
func (c *renewalBurst) renewAll(ctx context.Context) ([]lease.Grant, []error) {
	grants, errs := make([]lease.Grant, len(c.grants)), make([]error, len(c.grants))
	var started, done sync.WaitGroup
	for i, g := range c.grants {
		started.Add(1)
		done.Go(func() {
			started.Done()
			grants[i], errs[i] = c.client.Renew(ctx, g, time.Hour)
		})
	}
	started.Wait()
	<-c.requestArrived
	close(c.allowResponses)
	done.Wait()
	return grants, errs
}

// Each renewal gets its own result, even when the number of renewals exceeds the concurrency limit.
func TestClient_ManyRenewals(t *testing.T) {
	c := newRenewalBurst(t)
	lost := map[int]bool{3: true, 77: true, burstSize - 1: true}
	for i := range lost {
		if err := c.member.store.Release(bg, c.grants[i]); err != nil {
			t.Fatal(err)
		}
	}
	grants, errs := c.renewAll(testContext(t))
	for i, g := range grants {
		var lostErr *lease.LostError
		switch err := errs[i]; {
		case lost[i] && (!errors.As(err, &lostErr) || lostErr.Name != c.grants[i].Name || lostErr.Reason != lease.ReasonReleased):
			t.Errorf("%q: %v, want that it was released", c.grants[i].Name, err)
		case !lost[i] && (err != nil || g.Name != c.grants[i].Name || g.Token != c.grants[i].Token || g.Remaining() < time.Minute):
			t.Errorf("%q: %+v, %v", c.grants[i].Name, g, err)
		}
	}
}

// G6: a renewal that times out while it waits for the concurrency limit is reported as not executed.
func TestClient_QueuedRenewalTimesOutAsNotExecuted(t *testing.T) {
	c := newRenewalBurst(t)
	var first sync.WaitGroup
	for _, g := range c.grants[:256] { // fills the concurrency limit
		first.Go(func() {
			if _, err := c.client.Renew(testContext(t), g, time.Hour); err != nil {
				t.Error(err)
			}
		})
	}
	for c.requestCount.Load() < 256 {
		<-c.requestArrived
	}
	ctx, cancel := context.WithTimeout(bg, 50*time.Millisecond)
	defer cancel()
	_, err := c.client.Renew(ctx, c.grants[256], time.Hour)
	if !errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrUnknownOutcome) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
	close(c.allowResponses)
	first.Wait()
	if n := c.requestCount.Load(); n != 256 {
		t.Errorf("%d messages, want 256", n)
	}
}

// Thousands of jobs that start at once must not starve the existing holders.
func TestClient_AcquireLimitDoesNotBlockHolders(t *testing.T) {
	withNetwork(t, func(t *testNetwork) {
		b := t.cluster("ours", "a")
		var arrived atomic.Int64
		proceed := make(chan struct{})
		b.members[addrOf("a")].intercept = func(_ context.Context, verb string) error {
			if verb == "acquire" {
				arrived.Add(1)
				<-proceed
			}
			return nil
		}
		g, err := b.store.Acquire(bg, "held", "a", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		c := t.client("client", addrOf("a"))
		var all sync.WaitGroup
		for i := range 300 {
			all.Go(func() {
				if _, err := c.Acquire(bg, fmt.Sprint("job ", i), "a", time.Minute); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Second)
		if _, err := c.Renew(bg, g, time.Minute); err != nil || arrived.Load() != 256 {
			t.Errorf("renewal: %v, beside %d acquires at the member, want 256", err, arrived.Load())
		}
		ctx, cancel := context.WithTimeout(bg, time.Second)
		defer cancel()
		if err := errors.Join(c.Put(ctx, g, []byte("done")), c.Release(ctx, g)); err != nil {
			t.Errorf("the holder waits behind the acquires: %v", err)
		}
		close(proceed)
		all.Wait()
	})
}
