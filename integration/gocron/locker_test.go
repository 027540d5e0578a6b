package gocronlease

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/jonboulle/clockwork"

	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// The classic cause of a double run: the job finishes before the next replica's clock reaches the tick.
func TestLocker_OneReplicaRunsEachTick(t *testing.T) {
	short := lease.Job{TTL: 2 * time.Second}
	minimum := lease.Job{TTL: 2 * time.Second, AtLeast: 8 * time.Second}
	for _, c := range []struct {
		name string
		job  lease.Job
		slot bool
		want int // runs of each tick
	}{
		{"with a slot", short, true, 1},
		{"with a minimum hold", minimum, false, 1},
		{"with both", minimum, true, 1},
		{"with neither, which guarantees nothing", short, false, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
				var log runLog
				var all []gocron.Scheduler
				first := time.Now().Add(tickInterval)
				for i, by := range []time.Duration{0, -3 * time.Second, 2 * time.Second} {
					clock := skewedClock{clockwork.NewRealClock(), by}
					config := LockerConfig{Job: c.job}
					if c.slot {
						config.Slot = clock.nearest(first)
					}
					sched := startScheduler(t, gocron.WithClock(clock), gocron.WithDistributedLocker(mustNewLocker(t, s, config)))
					all = append(all, sched)
					addJob(t, sched, &log, gocron.DurationJob(tickInterval), func() { log.recordStart(fmt.Sprint(i), 0)() },
						gocron.WithStartAt(gocron.WithStartDateTime(first)))
				}
				time.Sleep(20*tickInterval + tickInterval/2)
				shutdown(t, all...)

				times := log.runsPerSlot(first)
				if len(times) != 20 {
					t.Errorf("%d ticks, want 20", len(times))
				}
				for at, n := range times {
					if n != c.want {
						t.Errorf("%d runs of the tick of %s, want %d", n, at.Format(time.TimeOnly), c.want)
					}
				}
			})
		})
	}
}

func TestLocker_RenewsWhileTheJobRuns(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		var log runLog
		var all []gocron.Scheduler
		for i := range 3 {
			sched := startScheduler(t, gocron.WithDistributedLocker(mustNewLocker(t, s, LockerConfig{Job: lease.Job{TTL: time.Second}})))
			all = append(all, sched)
			addJob(t, sched, &log, gocron.DurationJob(tickInterval), func() {
				defer log.recordStart(fmt.Sprint(i), 0)()
				time.Sleep(tickInterval + tickInterval/2) // 15 times the TTL, and past the next tick
			})
		}
		time.Sleep(6*tickInterval + tickInterval/2)
		shutdown(t, all...)
		if n := len(log.all()); log.maxRunning != 1 || n != 3 {
			t.Errorf("%d runs in 6 ticks, up to %d at once, want 3 that run alone", n, log.maxRunning)
		}
		for _, err := range log.lockErrors {
			assertErrorIs(t, err, lease.ErrHeld)
		}
	})
}

func TestLocker_AnotherTakesOverAfterShutdown(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		var log runLog
		first := time.Now().Add(tickInterval)
		var all []gocron.Scheduler
		for i := range 2 {
			sched := startScheduler(t, gocron.WithDistributedLocker(mustNewLocker(t, s, LockerConfig{Slot: Nearest(first, tickInterval)})))
			all = append(all, sched)
			addJob(t, sched, &log, gocron.DurationJob(tickInterval), func() { log.recordStart(fmt.Sprint(i), 0)() },
				gocron.WithStartAt(gocron.WithStartDateTime(first)))
		}
		time.Sleep(5*tickInterval + tickInterval/2)
		shutdown(t, all[0])
		before := len(log.all())
		time.Sleep(5 * tickInterval)
		shutdown(t, all[1])
		after := log.all()[before:]
		if before != 5 || len(after) != 5 {
			t.Errorf("%d runs before and %d after, want 5 each", before, len(after))
		}
		for _, r := range after {
			if r.replica != "1" {
				t.Errorf("replica %s ran after it was shut down", r.replica)
			}
		}
	})
}

// G4: gocron does not stop a job that loses its lease, so Do reports the loss and its reason.
func TestLocker_DoReportsALoss(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		l, other := mustNewLocker(t, s, LockerConfig{}), mustNewLocker(t, s, LockerConfig{})
		k := mustLock(t, l, "job")
		err := l.Do(bg, "job", func(ctx context.Context, g lease.Grant) error {
			if err := g.Check(); err != nil || g.Token != 1 {
				t.Errorf("token %d, %v", g.Token, err)
			}
			s.Break(bg, "job")
			mustUnlock(t, mustLock(t, other, "job"))
			<-ctx.Done()
			if lost := lostErrorOf(t, ctx); lost.Token != 1 {
				t.Errorf("lost %v", lost)
			}
			assertErrorIs(t, g.Check(), lease.ErrLost)
			return ctx.Err()
		})
		assertErrorIs(t, err, context.Canceled)
		assertErrorIs(t, l.Do(bg, "job", notCalled(t)), lease.ErrLost)

		// The run has not returned, so a second one must not start in this process.
		_, err = l.Lock(bg, "job")
		assertErrorIs(t, err, lease.ErrHeld)
		assertErrorIs(t, k.Unlock(bg), lease.ErrLost)
		assertErrorIs(t, k.Unlock(bg), lease.ErrLost)
		mustUnlock(t, mustLock(t, l, "job"))
	})
}

func TestLocker_Do(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		l := mustNewLocker(t, s, LockerConfig{})
		assertErrorIs(t, l.Do(bg, "job", notCalled(t)), lease.ErrNotFound)
		k := mustLock(t, l, "job")
		ctx, cancel := context.WithCancel(bg)
		err := l.Do(ctx, "job", func(ctx context.Context, _ lease.Grant) error {
			cancel()
			<-ctx.Done()
			return ctx.Err()
		})
		assertErrorIs(t, err, context.Canceled)
		mustUnlock(t, k)
		assertErrorIs(t, l.Do(bg, "job", notCalled(t)), lease.ErrNotFound)
	})
}

// A slot does not run again once its run has started, regardless of how that run ends.
func TestLocker_SlotIsMarkedBeforeTheRun(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		slot := Nearest(time.Now(), tickInterval)
		l, other := mustNewLocker(t, s, LockerConfig{Slot: slot}), mustNewLocker(t, s, LockerConfig{Slot: slot})
		k := mustLock(t, l, "job")
		_, err := other.Lock(bg, "job")
		assertErrorIs(t, err, ErrSlotDone)
		s.Break(bg, "job") // as if the process had died
		_, err = other.Lock(bg, "job")
		assertErrorIs(t, err, ErrSlotDone)
		if err := k.Unlock(bg); err != nil {
			assertErrorIs(t, err, lease.ErrLost)
		}
		time.Sleep(tickInterval)
		mustUnlock(t, mustLock(t, other, "job"))
	})
}

// The scheduler does not wait for AtLeast, but the lease stays held for that long.
func TestLocker_UnlockDoesNotWait(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		c := LockerConfig{Job: lease.Job{TTL: 2 * time.Second, AtLeast: 8 * time.Second}}
		l, other := mustNewLocker(t, s, c), mustNewLocker(t, s, c)
		began := time.Now()
		mustUnlock(t, mustLock(t, l, "job"))
		if d := time.Since(began); d != 0 {
			t.Errorf("unlocked after %v", d)
		}
		time.Sleep(c.Job.AtLeast - time.Millisecond)
		_, err := other.Lock(bg, "job")
		assertErrorIs(t, err, lease.ErrHeld)
		time.Sleep(time.Second)
		mustUnlock(t, mustLock(t, other, "job"))
	})
}

func TestLocker_ContextEndsWhileLocking(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		ctx, cancel := context.WithCancel(bg)
		cancel()
		l := mustNewLocker(t, s, LockerConfig{})
		_, err := l.Lock(ctx, "job")
		assertErrorIs(t, err, context.Canceled)
		mustUnlock(t, mustLock(t, l, "job"))
	})
}

// The job's context is canceled when the scheduler stops, and the job keeps its lease until it returns.
func TestLocker_SchedulerStopsWhileTheJobRuns(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		var log runLog
		l := mustNewLocker(t, s, LockerConfig{Job: lease.Job{TTL: time.Second}})
		sched := startScheduler(t, gocron.WithDistributedLocker(l))
		addJob(t, sched, &log, gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), func(ctx context.Context) error {
			defer log.recordStart("0", 0)()
			return l.Do(ctx, "job", func(ctx context.Context, g lease.Grant) error {
				<-ctx.Done()
				time.Sleep(5 * time.Second)
				if err := g.Check(); err != nil {
					t.Error(err)
				}
				return nil
			})
		})
		synctest.Wait()
		began := time.Now()
		shutdown(t, sched)
		if d := time.Since(began); d != 5*time.Second || len(log.all()) != 1 {
			t.Errorf("%d runs, shut down after %v", len(log.all()), d)
		}
		mustUnlock(t, mustLock(t, mustNewLocker(t, s, LockerConfig{}), "job"))
	})
}

// unresponsiveStore is a store whose acquires and reads hang.
type unresponsiveStore struct{ *memstore.Store }

func (unresponsiveStore) Acquire(ctx context.Context, _, _ string, _ time.Duration) (lease.Grant, error) {
	<-ctx.Done()
	return lease.Grant{}, lease.ErrUnknownOutcome
}

func (unresponsiveStore) Get(ctx context.Context, _ string) (lease.Record, error) {
	<-ctx.Done()
	return lease.Record{}, lease.ErrUnavailable
}

// An unavailable store blocks the scheduler for at most MaxWait, however long the TTL is.
func TestLocker_StoreIsUnavailable(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		for maxWait, c := range map[time.Duration]LockerConfig{
			5 * time.Second: {Job: lease.Job{TTL: 24 * time.Hour}},
			time.Second:     {Job: lease.Job{TTL: 24 * time.Hour, MaxWait: time.Second}, Slot: Nearest(time.Now(), tickInterval)},
		} {
			l := mustNewLocker(t, unresponsiveStore{s}, c)
			began := time.Now()
			_, err := l.Lock(bg, "job")
			if d := time.Since(began); d > maxWait || err == nil {
				t.Errorf("%v after %v, want an error within %v", err, d, maxWait)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestLocker_NamePrefixesTheKey(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		a := mustNewLocker(t, s, LockerConfig{Job: lease.Job{Name: "billing"}})
		b := mustNewLocker(t, s, LockerConfig{Job: lease.Job{Name: "mail"}})
		ka, kb := mustLock(t, a, "job"), mustLock(t, b, "job")
		if _, err := s.Get(bg, "billing/job"); err != nil {
			t.Error(err)
		}
		mustUnlock(t, ka)
		mustUnlock(t, kb)
	})
}

func TestNewLocker_RejectsInvalidSettings(t *testing.T) {
	s := memstore.New()
	defer s.Close()
	slot := Nearest(time.Now(), tickInterval)
	for name, c := range map[string]LockerConfig{
		"owner": {Job: lease.Job{Owner: "replica 1"}}, "wait": {Job: lease.Job{MaxWait: -1}},
		"ttl": {Job: lease.Job{TTL: -1}}, "ttl with a slot": {Job: lease.Job{TTL: -1}, Slot: slot},
	} {
		if _, err := NewLocker(s, c); err == nil {
			t.Errorf("%s: no error", name)
		} else {
			assertErrorIs(t, err, lease.ErrInvalid)
		}
	}
	plain := struct{ lease.Store }{s} // neither a DataStore nor an Inspector
	_, err := NewLocker(plain, LockerConfig{Slot: slot})
	assertErrorIs(t, err, lease.ErrInvalid)
	mustNewLocker(t, plain, LockerConfig{})
	mustNewLocker(t, s, LockerConfig{Job: lease.Job{Require: lease.Exclusive}, Slot: slot})
}

func TestNearest(t *testing.T) {
	first := time.Date(2026, 12, 4, 2, 0, 0, 0, time.UTC)
	slot := Nearest(first, 24*time.Hour)
	for now, want := range map[time.Time]time.Time{
		first:                                   first,
		first.Add(11 * time.Hour):               first,
		first.Add(-11 * time.Hour):              first,
		first.Add(13 * time.Hour):               first.Add(24 * time.Hour),
		first.Add(-13 * time.Hour):              first.Add(-24 * time.Hour),
		first.Add(-10*24*time.Hour - time.Hour): first.Add(-10 * 24 * time.Hour),
	} {
		if got := slot(now); !got.Equal(want) {
			t.Errorf("%v is in the slot of %v, want %v", now, got, want)
		}
	}
	defer func() {
		if recover() == nil {
			t.Error("no panic for an interval of 0")
		}
	}()
	Nearest(first, 0)
}

// notCalled returns a job that fails the test if it starts.
func notCalled(t testing.TB) jobFunc {
	return func(context.Context, lease.Grant) error {
		t.Error("the job started")
		return nil
	}
}

func TestLocker_KeepsNoMemoryOfTheCaller(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		var request borrow.Buffer
		l := mustNewLocker(t, s, LockerConfig{Job: lease.Job{Name: request.String("cron")}})
		request.Reuse()
		lock, err := l.Lock(bg, request.String("report"))
		if err != nil {
			t.Fatal(err)
		}
		request.Reuse()
		err = l.Do(bg, "report", func(ctx context.Context, _ lease.Grant) error {
			_, err := s.Get(ctx, "cron/report")
			return err
		})
		if err := errors.Join(err, lock.Unlock(bg)); err != nil {
			t.Error(err)
		}
	})
}
