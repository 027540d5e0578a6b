package gocronlease

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// candidates are replicas that compete for one lease, each with its own scheduler.
type candidates struct {
	log        runLog
	electors   []*Elector
	schedulers []gocron.Scheduler
}

func startCandidates(t testing.TB, s lease.Store, n int) *candidates {
	t.Helper()
	all := &candidates{}
	for i := range n {
		e := mustNewElector(t, s, lease.Job{Name: "cron", Owner: fmt.Sprint(i), TTL: 5 * time.Second})
		sched := startScheduler(t, gocron.WithDistributedElector(e))
		all.electors, all.schedulers = append(all.electors, e), append(all.schedulers, sched)
		addJob(t, sched, &all.log, gocron.DurationJob(tickInterval), func() { all.log.recordStart(fmt.Sprint(i), 0)() })
	}
	return all
}

// leader returns the index of the leader, and checks that there is exactly one.
func (all *candidates) leader(t testing.TB) int {
	t.Helper()
	leader := -1
	for i, e := range all.electors {
		if e.IsLeader(bg) != nil {
			continue
		}
		if leader >= 0 {
			t.Errorf("%d and %d lead", leader, i)
		}
		leader = i
	}
	if leader < 0 {
		t.Fatal("no elector leads")
	}
	return leader
}

// stop shuts down one replica in the documented order.
func (all *candidates) stop(t testing.TB, i int) {
	t.Helper()
	shutdown(t, all.schedulers[i])
	if err := all.electors[i].Close(); err != nil {
		t.Error(err)
	}
}

func TestElector_OneReplicaRunsEachTick(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		all := startCandidates(t, s, 3)
		time.Sleep(5*tickInterval + tickInterval/2)
		first := all.leader(t)
		all.stop(t, first)
		synctest.Wait()
		second := all.leader(t) // takes over without a gap
		time.Sleep(5 * tickInterval)
		for i := range all.electors {
			all.stop(t, i)
		}

		runs := all.log.all()
		if len(runs) != 10 {
			t.Fatalf("%d runs of 10 ticks", len(runs))
		}
		for i, r := range runs {
			if want := []int{first, second}[i/5]; r.replica != fmt.Sprint(want) {
				t.Errorf("run %d is by replica %s, want %d", i, r.replica, want)
			}
		}
	})
}

// hangingRenewStore is a store that never responds to renewals.
type hangingRenewStore struct{ *memstore.Store }

func (s hangingRenewStore) Renew(ctx context.Context, _ lease.Grant, _ time.Duration) (lease.Grant, error) {
	<-ctx.Done()
	return lease.Grant{}, lease.ErrUnknownOutcome
}

// G4: an elector that cannot reach the store stops leading before another one starts.
func TestElector_StopsLeadingWhenTheLeaseIsLost(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		isolated := mustNewElector(t, hangingRenewStore{s}, lease.Job{Name: "cron", Owner: "cut off", TTL: 5 * time.Second})
		defer isolated.Close()
		synctest.Wait()
		other := mustNewElector(t, s, lease.Job{Name: "cron", Owner: "other", TTL: 5 * time.Second})
		defer other.Close()
		synctest.Wait()
		if err := isolated.IsLeader(bg); err != nil {
			t.Fatal(err)
		}
		assertErrorIs(t, other.IsLeader(bg), ErrNotLeader)

		losses := make(chan lease.LostError, 1)
		go isolated.Do(bg, func(ctx context.Context, _ lease.Grant) error {
			<-ctx.Done()
			losses <- lostErrorOf(t, ctx)
			return nil
		})
		for start := time.Now(); other.IsLeader(bg) != nil; time.Sleep(time.Millisecond) {
			synctest.Wait()
			if isolated.IsLeader(bg) == nil && other.IsLeader(bg) == nil {
				t.Fatal("both lead")
			}
			if time.Since(start) > time.Minute {
				t.Fatal("no elector takes over")
			}
		}
		assertErrorIs(t, isolated.IsLeader(bg), ErrNotLeader)
		if lost := <-losses; lost.Reason != lease.ReasonExpired || !strings.HasPrefix(lost.Owner, "cut off/") {
			t.Errorf("lost %+v", lost)
		}
	})
}

// offsetClock is a holder's clock that simulates a frozen process. It reads the virtual time of a synctest bubble, plus
// the duration of the freeze.
type offsetClock struct{ time.Duration }

func (f *offsetClock) Now() clock.Reading {
	now := time.Duration(time.Now().UnixNano()) + f.Duration
	return clock.Reading{Boot: now, Wall: now}
}

// G4: the first IsLeader after a freeze detects the expiry from the clock, before any timer has fired.
func TestElector_ChecksTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var holder offsetClock
		s, err := memstore.Open(memstore.Config{Holder: &holder})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		e := mustNewElector(t, s, lease.Job{Name: "cron"})
		defer e.Close()
		synctest.Wait()
		if err := e.IsLeader(bg); err != nil {
			t.Error(err)
		}
		holder.Duration = time.Hour
		assertErrorIs(t, e.IsLeader(bg), ErrNotLeader, lease.ErrLost)
	})
}

func TestElector_CloseReleases(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		e := mustNewElector(t, s, lease.Job{Name: "cron"})
		synctest.Wait()
		e.Close()
		if _, err := s.Acquire(bg, "cron", "other", time.Second); err != nil {
			t.Errorf("after Close: %v", err)
		}
		assertErrorIs(t, e.IsLeader(bg), ErrNotLeader)
		e.Close()
	})
}

// Close rejects new runs immediately, waits for the calls of Do in progress, and only then lets another elector
// lead.
func TestElector_KeepsTheLeaseWhileDoRuns(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		all := startCandidates(t, s, 2)
		synctest.Wait()
		i := all.leader(t)
		e, other := all.electors[i], all.electors[1-i]
		go e.Do(bg, func(ctx context.Context, g lease.Grant) error {
			<-ctx.Done()
			time.Sleep(time.Minute)
			if err := g.Check(); err != nil {
				t.Error(err)
			}
			assertErrorIs(t, other.IsLeader(bg), ErrNotLeader)
			return nil
		})
		synctest.Wait()
		go e.Close()
		synctest.Wait()
		assertErrorIs(t, e.IsLeader(bg), ErrNotLeader)
		assertErrorIs(t, e.Do(bg, notCalled(t)), ErrNotLeader)
		time.Sleep(time.Minute)
		synctest.Wait()
		if err := other.IsLeader(bg); err != nil {
			t.Error(err)
		}
		all.stop(t, 0)
		all.stop(t, 1)
	})
}

func TestElector_StoreCloses(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		e := mustNewElector(t, s, lease.Job{Name: "cron"})
		synctest.Wait()
		if err := e.IsLeader(bg); err != nil {
			t.Error(err)
		}
		s.Close()
		time.Sleep(lease.DefaultTTL)
		assertErrorIs(t, e.IsLeader(bg), ErrNotLeader, lease.ErrClosed)
		assertErrorIs(t, e.Do(bg, notCalled(t)), ErrNotLeader, lease.ErrClosed)
		e.Close()
	})
}

func TestNewElector_RejectsInvalidSettings(t *testing.T) {
	s := memstore.New()
	defer s.Close()
	for name, j := range map[string]lease.Job{
		"no name": {}, "no wait": {Name: "x", NoWait: true}, "wait": {Name: "x", MaxWait: time.Second}, "ttl": {Name: "x", TTL: -1},
	} {
		if _, err := NewElector(s, j); err == nil {
			t.Errorf("%s: no error", name)
		} else {
			assertErrorIs(t, err, lease.ErrInvalid)
		}
	}
	_, err := NewElector(eventualStore{s}, lease.Job{Name: "x", Require: lease.Exclusive})
	assertErrorIs(t, err, lease.ErrInvalid)
}

// eventualStore is a store with the weaker guarantee.
type eventualStore struct{ lease.Store }

func (eventualStore) Guarantee() lease.Guarantee { return lease.Eventual }

func TestElector_KeepsNoMemoryOfTheCaller(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		var request borrow.Buffer
		e := mustNewElector(t, s, lease.Job{Name: request.String("cron"), Owner: request.String("replica")})
		defer e.Close()
		request.Reuse()
		time.Sleep(time.Minute)
		if r, err := s.Get(bg, "cron"); err != nil || !strings.HasPrefix(r.Owner, "replica") {
			t.Errorf("the lease has the owner %q and the error %v, want the replica", r.Owner, err)
		}
	})
}
