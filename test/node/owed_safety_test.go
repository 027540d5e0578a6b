package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// fixedOwner gives all calls one owner name.
type fixedOwner struct{ lease.Store }

func (s fixedOwner) Acquire(ctx context.Context, name, _ string, ttl time.Duration) (lease.Grant, error) {
	return s.Store.Acquire(ctx, name, "fixed", ttl)
}

// Rule 48: only a grant that a job function has given up, under its random owner name, is released late.
func TestOwed_SparesGrantsThatMayBeInUse(t *testing.T) {
	onNodeAndClient(t, func(t *testing.T, c *nodetest.Cluster, store lease.FullStore) {
		byHand, err := store.Acquire(t.Context(), "x/by hand", "me", time.Minute)
		noError(t, err)
		stopWrapped := holdUntilStopped(fixedOwner{store}, lease.Job{Name: "x/fixed owner"})
		stopKept := holdUntilStopped(store, lease.Job{Name: "x/at least", TTL: time.Minute, AtLeast: time.Minute})
		locked, err := lease.Lock(t.Context(), store, lease.Job{Name: "x/still working", Logger: discardLog})
		noError(t, err)
		defer locked.Unlock()

		c.SetLinks(noMajority)
		time.Sleep(10 * time.Second) // until the leader has stepped down, and appends nothing
		ctx, cancel := nodetest.WithTimeout(time.Second)
		defer cancel()
		_ = store.Release(ctx, byHand)
		stopWrapped()
		stopKept()
		time.Sleep(20 * time.Second)
		endOutage(c)
		assertHeldCount(t, c, "x/", 4)
	})
}

// A function that has not returned keeps its grant for the TTL, also after the drain timeout of Close and a restart.
func TestOwed_SparesAFunctionThatHangs(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		a, hang := c.Nodes["a"], make(chan struct{})
		var running sync.WaitGroup
		defer running.Wait()
		defer close(hang)
		running.Go(func() {
			_ = lease.Run(t.Context(), a, lease.Job{Name: "hung", Logger: discardLog}, func(context.Context, lease.Grant) error {
				<-hang
				return nil
			})
		})
		time.Sleep(time.Second)
		stopStaggered(c, func() { time.Sleep(30 * time.Second) })
		startAndSettle(c)
		assertHeldCount(t, c, "hung", 1)
	})
}

// All disks go back to copies, and the release is made again after another job has got the lease.
func TestOwed_AnOldCopySparesTheNextHolder(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		stopStaggered(c, holdUntilStopped(c.Nodes["a"], lease.Job{Name: "x"}))
		copies := t.TempDir()
		noError(t, os.CopyFS(copies, os.DirFS(c.Dir)))
		startAndSettle(c)
		c.CloseAll()
		noError(t, os.RemoveAll(c.Dir), os.CopyFS(c.Dir, os.DirFS(copies)))
		c.Start("b")
		c.Start("c")
		c.Ready()
		defer holdUntilStopped(c.Nodes["b"], lease.Job{Name: "x"})()
		c.Start("a")
		c.Ready()
		time.Sleep(time.Second)
		assertHeldCount(t, c, "x", 1)
	})
}

// twoStores holds a lease in both stores, as a service can while it moves from one to the other. Its grants are those of Store.
type twoStores struct {
	lease.Store
	second      lease.Store
	secondGrant lease.Grant
	reacquires  bool // Release acquires the second lease again to learn its token
}

func (s *twoStores) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (g lease.Grant, err error) {
	s.secondGrant, err = s.second.Acquire(ctx, name, owner, time.Hour)
	if err != nil {
		return g, err
	}
	return s.Store.Acquire(ctx, name, owner, ttl)
}

func (s *twoStores) Release(ctx context.Context, g lease.Grant) (err error) {
	if s.reacquires {
		s.secondGrant, err = s.second.Acquire(ctx, g.Name, g.Owner, time.Hour)
	}
	if err == nil {
		err = s.second.Release(ctx, s.secondGrant)
	}
	return errors.Join(err, s.Store.Release(context.WithoutCancel(ctx), g))
}

// A loop keeps its owner name. It gives up only the token that it has seen, so any other grant can serve its next tenure.
func TestOwed_SparesTheNextTenureOfALoop(t *testing.T) {
	for _, reacquires := range []bool{false, true} {
		t.Run(fmt.Sprint("reacquires=", reacquires), func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				const loops = 20
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer cancel()
				n, outage := c.Follower(), make(chan struct{})
				var again atomic.Int64
				nodetest.Acquire(t, n, "first", "other") // so that the two stores give different tokens
				for i := range loops {
					store, first := &twoStores{Store: memstore.New(), second: n, reacquires: reacquires}, true
					running.Go(func() {
						_ = lease.RunLoop(ctx, store, lease.Job{Name: fmt.Sprint("loop/", i), Logger: discardLog}, func(ctx context.Context, _ lease.Grant) error {
							if first {
								first = false
								<-outage
								return nil
							}
							again.Add(1)
							<-ctx.Done()
							return nil
						})
					})
				}
				time.Sleep(time.Second)
				c.SetLinks(noMajority)
				time.Sleep(10 * time.Second)
				close(outage)
				time.Sleep(10 * time.Second)
				endOutage(c)
				time.Sleep(20 * time.Second)
				if again.Load() != loops {
					t.Errorf("%d of %d loops have run again", again.Load(), loops)
				}
				assertHeldCount(t, c, "loop/", loops)
			})
		})
	}
}

// releaseErrors collects the errors of Release.
type releaseErrors struct {
	lease.Store
	errs []error
}

func (s *releaseErrors) Release(ctx context.Context, g lease.Grant) error {
	err := s.Store.Release(ctx, g)
	s.errs = append(s.errs, err)
	return err
}

// G6: a call that fails with ErrUnavailable is never executed.
func TestOwed_HasAnUnknownOutcome(t *testing.T) {
	onNodeAndClient(t, func(t *testing.T, c *nodetest.Cluster, inner lease.FullStore) {
		store := &releaseErrors{Store: inner}
		stop := holdUntilStopped(store, lease.Job{Name: "x", TTL: time.Minute})
		c.SetLinks(noMajority)
		time.Sleep(30 * time.Second)
		stop()
		endOutage(c)
		assertHeldCount(t, c, "x", 0)
		if err := errors.Join(store.errs...); !errors.Is(err, lease.ErrUnknownOutcome) || errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("the releases have failed with %v, want only unknown outcomes", err)
		}
	})
}
