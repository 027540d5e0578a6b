package gocronlease

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
	_ "github.com/raftlease/raftlease/test/bubble"
)

// standing are replicas that stand for one lease, each with its scheduler.
type standing struct {
	log        ledger
	electors   []*Elector
	schedulers []gocron.Scheduler
}

func stand(t testing.TB, s lease.Store, n int) *standing {
	t.Helper()
	all := &standing{}
	for i := range n {
		e := elector(t, s, lease.Job{Name: "cron", Owner: fmt.Sprint(i), TTL: 5 * time.Second})
		sched := scheduler(t, gocron.WithDistributedElector(e))
		all.electors, all.schedulers = append(all.electors, e), append(all.schedulers, sched)
		plan(t, sched, &all.log, gocron.DurationJob(period), func() { all.log.begins(fmt.Sprint(i), 0)() })
	}
	return all
}

// leader returns who leads, and checks that it is one.
func (all *standing) leader(t testing.TB) int {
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
		t.Fatal("nobody leads")
	}
	return leader
}

// stop ends one replica as its documentation says.
func (all *standing) stop(t testing.TB, i int) {
	t.Helper()
	shutdown(t, all.schedulers[i])
	if err := all.electors[i].Close(); err != nil {
		t.Error(err)
	}
}

func TestElector_OneReplicaRunsEachTick(t *testing.T) {
	inBubble(t, func(t *testing.T, s *memstore.Store) {
		all := stand(t, s, 3)
		time.Sleep(5*period + period/2)
		first := all.leader(t)
		all.stop(t, first)
		synctest.Wait()
		second := all.leader(t) // with no time in between
		time.Sleep(5 * period)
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

// late is a store that does not answer renewals, and whose holders' clocks go on.
type late struct{ *memstore.Store }

func (s late) Renew(ctx context.Context, _ lease.Grant, _ time.Duration) (lease.Grant, error) {
	<-ctx.Done()
	return lease.Grant{}, lease.ErrUnknownOutcome
}

// G4: without an answer from the store it stops to lead before another begins.
func TestElector_StopsToLeadWhenTheLeaseIsLost(t *testing.T) {
	inBubble(t, func(t *testing.T, s *memstore.Store) {
		cut := elector(t, late{s}, lease.Job{Name: "cron", Owner: "cut off", TTL: 5 * time.Second})
		defer cut.Close()
		synctest.Wait()
		other := elector(t, s, lease.Job{Name: "cron", Owner: "other", TTL: 5 * time.Second})
		defer other.Close()
		synctest.Wait()
		if err := cut.IsLeader(bg); err != nil {
			t.Fatal(err)
		}
		isKind(t, other.IsLeader(bg), ErrNotLeader)

		told := make(chan lease.LostError, 1)
		go cut.Do(bg, func(ctx context.Context, _ lease.Grant) error {
			<-ctx.Done()
			told <- lossOf(t, ctx)
			return nil
		})
		for took := time.Now(); other.IsLeader(bg) != nil; time.Sleep(time.Millisecond) {
			synctest.Wait()
			if cut.IsLeader(bg) == nil && other.IsLeader(bg) == nil {
				t.Fatal("both lead")
			}
			if time.Since(took) > time.Minute {
				t.Fatal("nobody takes over")
			}
		}
		isKind(t, cut.IsLeader(bg), ErrNotLeader)
		if lost := <-told; lost.Reason != lease.ReasonExpired || !strings.HasPrefix(lost.Owner, "cut off/") {
			t.Errorf("lost %+v", lost)
		}
	})
}

// frozen is the clock of a process: a bubble's, and the time that it was stopped.
type frozen struct{ time.Duration }

func (f *frozen) Now() clock.Reading {
	now := time.Duration(time.Now().UnixNano()) + f.Duration
	return clock.Reading{Boot: now, Wall: now}
}

// G4: the first question after a freeze is answered by the clock, before anything
// in the process has been told.
func TestElector_ChecksTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var holder frozen
		s, err := memstore.Open(memstore.Config{Holder: &holder})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		e := elector(t, s, lease.Job{Name: "cron"})
		defer e.Close()
		synctest.Wait()
		if err := e.IsLeader(bg); err != nil {
			t.Error(err)
		}
		holder.Duration = time.Hour
		isKind(t, e.IsLeader(bg), ErrNotLeader, lease.ErrLost)
	})
}

func TestElector_CloseReleases(t *testing.T) {
	inBubble(t, func(t *testing.T, s *memstore.Store) {
		e := elector(t, s, lease.Job{Name: "cron"})
		synctest.Wait()
		e.Close()
		if _, err := s.Acquire(bg, "cron", "other", time.Second); err != nil {
			t.Errorf("after Close: %v", err)
		}
		isKind(t, e.IsLeader(bg), ErrNotLeader)
		e.Close()
	})
}

// Close stops new runs at once, waits for those in Do, and only then lets another
// lead.
func TestElector_KeepsTheLeaseWhileDoRuns(t *testing.T) {
	inBubble(t, func(t *testing.T, s *memstore.Store) {
		all := stand(t, s, 2)
		synctest.Wait()
		i := all.leader(t)
		e, other := all.electors[i], all.electors[1-i]
		go e.Do(bg, func(ctx context.Context, g lease.Grant) error {
			<-ctx.Done()
			time.Sleep(time.Minute)
			if err := g.Check(); err != nil {
				t.Error(err)
			}
			isKind(t, other.IsLeader(bg), ErrNotLeader)
			return nil
		})
		synctest.Wait()
		go e.Close()
		synctest.Wait()
		isKind(t, e.IsLeader(bg), ErrNotLeader)
		isKind(t, e.Do(bg, never(t)), ErrNotLeader)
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
	inBubble(t, func(t *testing.T, s *memstore.Store) {
		e := elector(t, s, lease.Job{Name: "cron"})
		synctest.Wait()
		if err := e.IsLeader(bg); err != nil {
			t.Error(err)
		}
		s.Close()
		time.Sleep(lease.DefaultTTL)
		isKind(t, e.IsLeader(bg), ErrNotLeader, lease.ErrClosed)
		isKind(t, e.Do(bg, never(t)), ErrNotLeader, lease.ErrClosed)
		e.Close()
	})
}

func TestNewElector_RefusesWhatItCannotKeep(t *testing.T) {
	s := memstore.New()
	defer s.Close()
	for name, j := range map[string]lease.Job{
		"no name": {}, "no wait": {Name: "x", NoWait: true}, "wait": {Name: "x", MaxWait: time.Second}, "ttl": {Name: "x", TTL: -1},
	} {
		if _, err := NewElector(s, j); err == nil {
			t.Errorf("%s: no error", name)
		} else {
			isKind(t, err, lease.ErrInvalid)
		}
	}
	_, err := NewElector(eventual{s}, lease.Job{Name: "x", Require: lease.Exclusive})
	isKind(t, err, lease.ErrInvalid)
}

// eventual is a store that promises less.
type eventual struct{ lease.Store }

func (eventual) Guarantee() lease.Guarantee { return lease.Eventual }
