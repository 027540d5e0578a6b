package gocronlease

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Each first time matches the expression, as Nearest asks, and nothing interrupts a run.
func TestLocker_AWeekOfSlots(t *testing.T) {
	parsed, _ := time.Parse("15:04", "00:00")
	for name, first := range map[string]time.Time{"1970": time.Unix(0, 0), "zero": {}, "parsed": parsed} {
		t.Run(name, func(t *testing.T) {
			withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
				var log runLog
				var interrupted atomic.Int64
				job := lease.Job{Logger: slog.New(slog.DiscardHandler), Events: func(e lease.HoldEvent) {
					if e.Kind == lease.HoldInterrupted {
						interrupted.Add(1)
					}
				}}
				locker := mustNewLocker(t, s, LockerConfig{Job: job, Slot: Nearest(first, 24*time.Hour)})
				scheduler := startScheduler(t, gocron.WithDistributedLocker(locker), gocron.WithLocation(time.UTC))
				addJob(t, scheduler, &log, gocron.CronJob("0 0 * * *", false), func() { log.recordStart("a", 0)() })
				time.Sleep(7*24*time.Hour + time.Minute)
				shutdown(t, scheduler)
				if n := len(log.all()); n != 7 || interrupted.Load() != 0 {
					t.Errorf("%d runs in 7 days; %d reported as interrupted", n, interrupted.Load())
				}
			})
		})
	}
}

// Replicas of two releases must agree on each slot.
func TestNearest_AgreesWithEarlierReleases(t *testing.T) {
	const year = 365 * 24 * time.Hour
	zones := []*time.Location{time.UTC, time.Local, time.FixedZone("", 5*3600+45*60), time.FixedZone("", -8*3600)}
	units := []time.Duration{time.Nanosecond, time.Millisecond, time.Second, time.Minute, time.Hour, 24 * time.Hour}
	random, today := seed.Rand(t), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for i := range 100_000 {
		every := units[i%len(units)] * time.Duration(1+random.IntN(400))
		first, now := today.Add(random.Duration(140*year)-130*year), today.Add(random.Duration(year))
		if i%5 > 0 {
			first = first.Truncate(time.Minute).In(zones[i%5-1])
		}
		since := now.Sub(first.Round(0))
		if 2*(since%every) == -every { // exactly between two slots, before first
			continue
		}
		if got, want := Nearest(first, every)(now), first.Round(0).Add(since.Round(every)); got != want {
			t.Fatalf("first %v, every %v, now %v: got %v, want %v", first, every, now, got, want)
		}
	}
}

func TestLocker_UnlockOfASlotDoesNotWait(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		locker := mustNewLocker(t, s, LockerConfig{Job: lease.Job{AtLeast: time.Minute}, Slot: Nearest(time.Unix(0, 0), time.Hour)})
		lock, err := locker.Lock(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := lock.Unlock(t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		time.Sleep(50 * time.Second)
		if r, err := s.Get(t.Context(), "job"); !r.Held() {
			t.Errorf("the lease is free too soon: %v", err)
		}
	})
}
