package waiting

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// lateBy is the longest delay of a first attempt. A follower needs some seconds to give up a connection.
const lateBy = 6 * time.Second

// withLateAttempt calls f with stores whose next request arrives late, after a retry has been answered.
func withLateAttempt(t *testing.T, f func(t *testing.T, store lease.FullStore, leader *raftlease.Node)) {
	for name, earlierCalls := range map[string]int{"a quiet client": 2, "a busy client": 40} { // a busy one uses a link
		t.Run(name, func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				network := &stallingNetwork{Network: c.Network.Host("client"), delay: 500 * time.Millisecond}
				store, err := client.Open(client.Config{
					Addrs: []string{c.Follower().Addr()}, AttemptTimeout: 200 * time.Millisecond, Dial: network.Dial, Logger: slog.New(slog.DiscardHandler),
				})
				requireNoError(t, err)
				defer store.Close()
				for range earlierCalls {
					_, err := store.Acquire(t.Context(), "warm-up", "me", time.Second)
					requireNoError(t, err)
				}
				time.Sleep(2 * time.Second)
				network.stalled.Store(true)
				f(t, store, c.Leader())
			})
		})
	}
	t.Run("a follower", func(t *testing.T) {
		nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
			cfg := c.Config(c.Follower().ID())
			c.Close(c.Nodes[cfg.ID])
			on := c.Host(cfg)
			network := &stallingNetwork{Network: on.Network, delay: lateBy}
			on.Network = network
			follower, err := hosted.Open(cfg, on)
			requireNoError(t, err)
			defer follower.Close()
			time.Sleep(2 * time.Second)
			_, err = follower.AcquireAll(t.Context(), []string{"warm-up"}, "me", time.Second)
			requireNoError(t, err)
			network.stalled.Store(true)
			f(t, follower, c.Leader())
		})
	})
}

func requireNoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// assertHeldLater waits for late attempts, and checks that exactly the grants in want are live.
func assertHeldLater(t *testing.T, n *raftlease.Node, want ...lease.Grant) {
	t.Helper()
	time.Sleep(2 * lateBy)
	records, err := n.List(t.Context(), "key/")
	requireNoError(t, err)
	if len(records) != len(want) {
		t.Fatalf("%d keys are locked, want %d: %+v", len(records), len(want), records)
	}
	for i, r := range records {
		if r.Token != want[i].Token {
			t.Errorf("%s has the token %d, want %d", r.Name, r.Token, want[i].Token)
		}
	}
}

func TestLateAcquire_AfterTheRelease(t *testing.T) {
	withLateAttempt(t, func(t *testing.T, store lease.FullStore, leader *raftlease.Node) {
		g, err := store.Acquire(t.Context(), "key/a", "me", time.Hour)
		requireNoError(t, errors.Join(err, store.Release(t.Context(), g)))
		assertHeldLater(t, leader)
	})
}

func TestLateAcquire_AfterARefusal(t *testing.T) {
	withLateAttempt(t, func(t *testing.T, store lease.FullStore, leader *raftlease.Node) {
		g, err := leader.Acquire(t.Context(), "key/a", "other", time.Hour)
		requireNoError(t, err)
		if _, err := store.Acquire(t.Context(), "key/a", "me", time.Hour); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("got %v, want a refusal", err)
		}
		requireNoError(t, leader.Release(t.Context(), g))
		assertHeldLater(t, leader)
	})
}

// G3: the release of one grant ends no other grant of the call.
func TestLateAcquire_OfSeveralNames(t *testing.T) {
	for _, gap := range []time.Duration{100 * time.Millisecond, 2 * lateBy} { // the attempt arrives after both releases, or between them
		withLateAttempt(t, func(t *testing.T, store lease.FullStore, leader *raftlease.Node) {
			grants, err := store.AcquireAll(t.Context(), []string{"key/a", "key/b"}, "me", time.Hour)
			requireNoError(t, err)
			requireNoError(t, store.Release(t.Context(), grants[0]))
			time.Sleep(gap)
			if r, err := leader.Get(t.Context(), "key/b"); r.Token != grants[1].Token {
				t.Errorf("the second grant has ended before its release: %+v, %v", r, err)
			}
			requireNoError(t, store.Release(t.Context(), grants[1]))
			assertHeldLater(t, leader)
		})
	}
}

// G3: a grant lasts until a release has ended it.
func TestLateAcquire_SparesAGrantWhoseReleaseFailed(t *testing.T) {
	withLateAttempt(t, func(t *testing.T, store lease.FullStore, leader *raftlease.Node) {
		g, err := store.Acquire(t.Context(), "key/a", "me", time.Hour)
		requireNoError(t, err)
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if err := store.Release(canceled, g); !errors.Is(err, lease.ErrUnavailable) {
			t.Fatalf("got %v, want a release that was not executed", err)
		}
		requireNoError(t, store.Release(t.Context(), lease.Grant{Name: g.Name, Owner: "other", Token: g.Token}))
		assertHeldLater(t, leader, g)
	})
}

// G3: neither the late attempt nor its abandonment ends the owner's next grant.
func TestLateAcquire_SparesTheNextCall(t *testing.T) {
	withLateAttempt(t, func(t *testing.T, store lease.FullStore, leader *raftlease.Node) {
		g, err := store.Acquire(t.Context(), "key/a", "me", time.Hour)
		requireNoError(t, errors.Join(err, store.Release(t.Context(), g)))
		next, err := store.Acquire(t.Context(), "key/a", "me", time.Hour)
		requireNoError(t, err)
		assertHeldLater(t, leader, next)
	})
}

// The leader resumes before or after an election, and reads the requests that a follower has forwarded.
func TestLateAcquire_AtAPausedLeader(t *testing.T) {
	for _, pause := range []time.Duration{700 * time.Millisecond, 1300 * time.Millisecond, 5 * time.Second} {
		nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
			follower, leader := c.Follower(), c.Leader()
			nodetest.Acquire(t, follower, "warm-up", "me")
			setPaused := func(paused bool) {
				for _, id := range nodetest.ABC {
					c.Network.SetLink(id, leader.ID(), memnet.Link{Cut: paused})
					c.Network.SetLink(leader.ID(), id, memnet.Link{Cut: paused})
				}
			}
			setPaused(true)
			time.AfterFunc(pause, func() { setPaused(false) })
			var calls sync.WaitGroup
			for i := range 20 {
				calls.Go(func() {
					g, err := follower.Acquire(t.Context(), fmt.Sprint("key/", i), "me", time.Hour)
					if err := errors.Join(err, follower.Release(t.Context(), g)); err != nil {
						t.Error(err)
					}
				})
			}
			calls.Wait()
			assertHeldLater(t, follower)
		})
	}
}
