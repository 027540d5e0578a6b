package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

const handoverTTL = 3 * time.Second // the holder learns of a handover at its next renewal, within TTL/3

// tenure is one run of a replica's job, while it holds the lease.
type tenure struct {
	grant lease.Grant
	ctx   context.Context
	end   chan struct{} // closing it makes the job return
}

// runCompetitor competes for the lease "job" at n until the test ends. It returns a channel that receives each tenure
// when it begins.
func runCompetitor(t testing.TB, n *raftlease.Node, owner string) <-chan tenure {
	t.Helper()
	begun := make(chan tenure)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- lease.RunLoop(ctx, n, lease.Job{Name: "job", Owner: owner, TTL: handoverTTL}, func(jobCtx context.Context, g lease.Grant) error {
			now := tenure{grant: g, ctx: jobCtx, end: make(chan struct{})}
			select {
			case begun <- now:
			case <-ctx.Done():
				return nil
			}
			select {
			case <-now.end:
			case <-ctx.Done():
			}
			return context.Cause(jobCtx)
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("loop of %s: %v", owner, err)
		}
	})
	return begun
}

// nextTenure waits for a tenure to begin.
func nextTenure(t testing.TB, begun <-chan tenure) tenure {
	t.Helper()
	select {
	case now := <-begun:
		return now
	case <-nodetest.Context(t).Done():
		t.Fatal("no tenure begins")
		return tenure{}
	}
}

// awaitHandoverRequest waits until the job is asked to hand over.
func (now tenure) awaitHandoverRequest(t testing.TB, to string) {
	t.Helper()
	select {
	case <-now.ctx.Done():
	case <-nodetest.Context(t).Done():
		t.Fatal("the job is not asked to finish")
	}
	var h *lease.HandoverError
	if err := context.Cause(now.ctx); !errors.As(err, &h) || !strings.HasPrefix(h.To, to) || h.Token != now.grant.Token {
		t.Errorf("cause %v, want a handover to %q", err, to)
	}
	if err := now.grant.Check(); err != nil {
		t.Errorf("while it finishes: %v", err)
	}
}

type handoverResult struct {
	token uint64
	err   error
}

// startHandover hands the lease over in the background, as soon as there is a waiter whose owner starts with to.
func startHandover(t testing.TB, n *raftlease.Node, to string) <-chan handoverResult {
	done := make(chan handoverResult, 1)
	ctx := nodetest.Context(t)
	go func() {
		for {
			waiters, err := n.Waiters(ctx, "job")
			i := slices.IndexFunc(waiters, func(w lease.Waiting) bool { return strings.HasPrefix(w.Owner, to) })
			if err != nil || i >= 0 {
				var token uint64
				if err == nil {
					token, err = n.Handover(ctx, "job", waiters[i].Owner)
				}
				done <- handoverResult{token, err}
				return
			}
			<-time.After(5 * time.Millisecond)
		}
	}()
	return done
}

// startWaiter waits for the lease "job" in the background, and never renews it. leave cancels the wait, and returns
// when it has ended.
func startWaiter(t testing.TB, n *raftlease.Node, owner string) (got <-chan lease.Grant, leave func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	granted, gone := make(chan lease.Grant, 1), make(chan struct{})
	go func() {
		defer close(gone)
		if g, err := n.AcquireWait(ctx, "job", owner, handoverTTL); err == nil {
			granted <- g
		}
	}()
	leave = func() {
		cancel()
		<-gone
	}
	t.Cleanup(leave)
	return granted, leave
}

// The chosen waiter gets the lease, and the former holder queues behind it. The test uses one node, because an
// election would rebuild the queue.
func TestNode_HandoverOfARunningJob(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		c.Ready()
		holder := runCompetitor(t, n, "holder")
		first := nextTenure(t, holder)
		got, leave := startWaiter(t, n, "another")
		target := runCompetitor(t, n, "target")

		done := startHandover(t, n, "target")
		first.awaitHandoverRequest(t, "target")
		select {
		case r := <-done:
			t.Fatalf("handed over while the job still runs: %+v", r)
		case now := <-target:
			t.Fatalf("the target begins with token %d while the job still runs", now.grant.Token)
		default:
		}
		close(first.end)
		second := nextTenure(t, target)
		if r := <-done; r.err != nil || r.token != second.grant.Token || r.token <= first.grant.Token {
			t.Errorf("handover: %+v, want token %d of the target, after %d", r, second.grant.Token, first.grant.Token)
		}
		leave()
		if len(got) > 0 {
			t.Error("another waiter was granted the lease")
		}
		back := startHandover(t, n, "holder") // the former holder has queued again, or soon will
		second.awaitHandoverRequest(t, "holder")
		close(second.end)
		third := nextTenure(t, holder)
		if r := <-back; r.err != nil || r.token != third.grant.Token || r.token <= second.grant.Token {
			t.Errorf("handed back: %+v, want token %d of the holder, after %d", r, third.grant.Token, second.grant.Token)
		}
	})
}

// If the target stops waiting before it is served, the handover fails, and the former holder gets the lease again.
func TestNode_HandoverTargetLeaves(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		c.Ready()
		holder := runCompetitor(t, n, "holder")
		first := nextTenure(t, holder)
		got, leave := startWaiter(t, n, "target")
		ctx := nodetest.Context(t)
		result := make(chan error, 1)
		go func() {
			for { // retry until the target is queued; Handover then blocks until the target leaves
				_, err := n.Handover(ctx, "job", "target")
				if first.ctx.Err() != nil || ctx.Err() != nil {
					result <- err
					return
				}
			}
		}()
		first.awaitHandoverRequest(t, "target")
		leave()
		if err := <-result; !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("handover: %v, want %v", err, lease.ErrInvalid)
		}
		close(first.end)
		if again := nextTenure(t, holder); again.grant.Token <= first.grant.Token || len(got) > 0 {
			t.Errorf("token %d after %d, grants to the target: %d", again.grant.Token, first.grant.Token, len(got))
		}
	})
}

// A target that dies with the lease loses it after its TTL, like any holder.
func TestNode_HandoverTargetDies(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		c.Ready()
		holder := runCompetitor(t, n, "holder")
		first := nextTenure(t, holder)
		got, _ := startWaiter(t, n, "target")
		done := startHandover(t, n, "target")
		first.awaitHandoverRequest(t, "target")
		close(first.end)
		r := <-done
		if g := <-got; r.err != nil || r.token != g.Token {
			t.Fatalf("handover: %+v, the target has token %d", r, g.Token)
		}
		if again := nextTenure(t, holder); again.grant.Token <= r.token {
			t.Errorf("token %d after %d", again.grant.Token, r.token)
		}
	})
}
