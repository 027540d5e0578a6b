package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/nodetest"
)

const handoverTTL = 3 * time.Second // a holder is asked with its next renewal, after a third

// tenure is one run of a job of a replica.
type tenure struct {
	grant lease.Grant
	ctx   context.Context
	end   chan struct{} // close it and the job returns
}

// competitor runs tenures of the lease "job" at n until the test ends.
func competitor(t testing.TB, n *raftlease.Node, owner string) <-chan tenure {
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

// next waits for a tenure to begin.
func next(t testing.TB, begun <-chan tenure) tenure {
	t.Helper()
	select {
	case now := <-begun:
		return now
	case <-nodetest.Context(t).Done():
		t.Fatal("no tenure begins")
		return tenure{}
	}
}

// asked waits until the job is asked to hand over.
func (now tenure) asked(t testing.TB, to string) {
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

type handedOver struct {
	token uint64
	err   error
}

// handover hands the lease over in the background, as soon as one waits for it whose owner begins
// with to.
func handover(t testing.TB, n *raftlease.Node, to string) <-chan handedOver {
	done := make(chan handedOver, 1)
	ctx := nodetest.Context(t)
	go func() {
		for {
			line, err := n.Waiters(ctx, "job")
			i := slices.IndexFunc(line, func(w lease.Waiting) bool { return strings.HasPrefix(w.Owner, to) })
			if err != nil || i >= 0 {
				var token uint64
				if err == nil {
					token, err = n.Handover(ctx, "job", line[i].Owner)
				}
				done <- handedOver{token, err}
				return
			}
			<-time.After(5 * time.Millisecond)
		}
	}()
	return done
}

// inLine waits for the lease and does nothing with it. It leaves the line, or
// dies, when leave returns.
func inLine(t testing.TB, n *raftlease.Node, owner string) (got <-chan lease.Grant, leave func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	granted, gone := make(chan lease.Grant, 1), make(chan struct{})
	go func() {
		defer close(gone)
		if g, err := n.AcquireWait(ctx, "job", owner, handoverTTL); err == nil {
			granted <- g
		}
	}()
	leave = func() { cancel(); <-gone }
	t.Cleanup(leave)
	return granted, leave
}

// The heir is chosen from those who wait, and the former holder comes back behind
// it. One node has no elections, after which the line forms anew.
func TestNode_HandoverOfARunningJob(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		c.Ready()
		holder := competitor(t, n, "holder")
		first := next(t, holder)
		got, leave := inLine(t, n, "another")
		heir := competitor(t, n, "heir")

		done := handover(t, n, "heir")
		first.asked(t, "heir")
		select {
		case r := <-done:
			t.Fatalf("handed over while the job still runs: %+v", r)
		case now := <-heir:
			t.Fatalf("the heir begins with token %d while the job still runs", now.grant.Token)
		default:
		}
		close(first.end)
		second := next(t, heir)
		if r := <-done; r.err != nil || r.token != second.grant.Token || r.token <= first.grant.Token {
			t.Errorf("handover: %+v, want token %d of the heir, after %d", r, second.grant.Token, first.grant.Token)
		}
		leave()
		if len(got) > 0 {
			t.Error("another one of those who waited was granted the lease")
		}
		back := handover(t, n, "holder") // which has come back, or will have
		second.asked(t, "holder")
		close(second.end)
		third := next(t, holder)
		if r := <-back; r.err != nil || r.token != third.grant.Token || r.token <= second.grant.Token {
			t.Errorf("handed back: %+v, want token %d of the holder, after %d", r, third.grant.Token, second.grant.Token)
		}
	})
}

// An heir that leaves before its turn inherits nothing: the operator is told, and
// the one who was asked has the lease again.
func TestNode_HandoverToOneWhoLeaves(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		c.Ready()
		holder := competitor(t, n, "holder")
		first := next(t, holder)
		got, leave := inLine(t, n, "heir")
		ctx := nodetest.Context(t)
		told := make(chan error, 1)
		go func() {
			for asked := false; ; { // until it waits, and then until it has left
				_, err := n.Handover(ctx, "job", "heir")
				if asked = first.ctx.Err() != nil; asked || ctx.Err() != nil {
					told <- err
					return
				}
			}
		}()
		first.asked(t, "heir")
		leave()
		if err := <-told; !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("handover: %v, want %v", err, lease.ErrInvalid)
		}
		close(first.end)
		if again := next(t, holder); again.grant.Token <= first.grant.Token || len(got) > 0 {
			t.Errorf("token %d after %d, grants to the heir: %d", again.grant.Token, first.grant.Token, len(got))
		}
	})
}

// An heir that dies with the lease loses it like any holder, with its ttl.
func TestNode_HandoverToOneWhoDies(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		c.Ready()
		holder := competitor(t, n, "holder")
		first := next(t, holder)
		got, _ := inLine(t, n, "heir")
		done := handover(t, n, "heir")
		first.asked(t, "heir")
		close(first.end)
		r := <-done
		if g := <-got; r.err != nil || r.token != g.Token {
			t.Fatalf("handover: %+v, the heir has token %d", r, g.Token)
		}
		if again := next(t, holder); again.grant.Token <= r.token {
			t.Errorf("token %d after %d", again.grant.Token, r.token)
		}
	})
}
