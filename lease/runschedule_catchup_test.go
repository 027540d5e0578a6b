package lease_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

const day = 24 * time.Hour

// dataOutageStore is a store whose Get and Put each fail until a given time.
type dataOutageStore struct {
	*faultyStore
	getsFailUntil, putsFailUntil time.Time
}

func (d dataOutageStore) Get(ctx context.Context, name string) (lease.Record, error) {
	if time.Now().Before(d.getsFailUntil) {
		return lease.Record{}, lease.ErrUnavailable
	}
	return d.faultyStore.Get(ctx, name)
}

func (d dataOutageStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	if time.Now().Before(d.putsFailUntil) {
		return lease.ErrUnavailable
	}
	return d.faultyStore.Put(ctx, g, data)
}

// runScheduleFor runs a replica for the duration d, and returns the slots that it ran.
func runScheduleFor(t *testing.T, s lease.Store, schedule lease.Schedule, d time.Duration) (slots []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(bg, d)
	defer cancel()
	err := lease.RunSchedule(ctx, s, lease.Job{Name: "x", TTL: ttl}, schedule, func(_ context.Context, slot time.Time, _ lease.Grant) error {
		slots = append(slots, slot.UTC().Format(time.Stamp))
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	return slots
}

func TestRunSchedule_EveryReplicaWasDown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) { // virtual time starts at midnight on January 1
		for _, c := range []struct {
			name             string
			down, outage, up time.Duration
			want             []string
		}{
			{"the first deployment", 12 * time.Hour, 0, day, []string{"Jan  2 03:00:00"}},
			{"nothing was missed", time.Hour, 0, time.Hour, nil},
			{"one night was missed", day, 0, time.Second, []string{"Jan  3 03:00:00"}},
			{"the missed night has already run", 0, 0, time.Second, nil},
			{"three nights were missed", 3 * day, 0, day, []string{"Jan  6 03:00:00", "Jan  7 03:00:00"}},
			{"the store starts after the replica", day, time.Minute, time.Hour, []string{"Jan  8 03:00:00"}},
		} {
			time.Sleep(c.down)
			store := dataOutageStore{faultyStore: s, getsFailUntil: time.Now().Add(c.outage)}
			if got := runScheduleFor(t, store, lease.Daily(3, 0, time.UTC), c.up); !slices.Equal(got, c.want) {
				t.Errorf("%s: ran %q, want %q", c.name, got, c.want)
			}
		}
	})
}

func TestRunSchedule_DownForManySlots(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		calls := 0
		seconds := func(after time.Time) time.Time {
			calls++
			if calls > 100 {
				t.Fatal("RunSchedule iterates over all missed slots")
			}
			if after.Location() != time.Local { // a cron expression is evaluated in the zone of after
				t.Errorf("the schedule is evaluated in the zone %v", after.Location())
			}
			return lease.Every(time.Second)(after)
		}
		runScheduleFor(t, s, seconds, 1500*time.Millisecond)
		time.Sleep(day)
		if got, want := runScheduleFor(t, s, seconds, time.Millisecond), []string{"Jan  2 00:00:01"}; !slices.Equal(got, want) {
			t.Errorf("ran %q, want %q", got, want)
		}
	})
}

func TestRunSchedule_LostBeforeTheSlotWasMarked(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		const outageEnd = 3*time.Hour + time.Minute
		time.AfterFunc(3*time.Hour+time.Second, s.disconnect)
		time.AfterFunc(outageEnd, s.clearFaults)
		got := runScheduleFor(t, dataOutageStore{faultyStore: s, putsFailUntil: time.Now().Add(outageEnd)}, lease.Daily(3, 0, time.UTC), day)
		if want := []string{"Jan  1 03:00:00"}; !slices.Equal(got, want) {
			t.Errorf("ran %q, want %q", got, want)
		}
	})
}

func TestRunSchedule_RejectsAnInvalidJobImmediately(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		for _, job := range []lease.Job{{}, {Name: "x", TTL: -1}, {Name: "x", Slots: 2}} {
			start := time.Now()
			err := lease.RunSchedule(bg, s, job, lease.Every(day), func(context.Context, time.Time, lease.Grant) error { return nil })
			if !errors.Is(err, lease.ErrInvalid) || time.Since(start) > 0 {
				t.Errorf("%v after %v, want ErrInvalid at once", err, time.Since(start))
			}
		}
	})
}

// closingStore is a Drainer that starts to close when drain ends.
type closingStore struct {
	*faultyStore
	drain context.Context
}

func (s closingStore) Hold() (context.Context, func()) { return s.drain, func() {} }

func TestRun_StoreStopsBetweenTwoRuns(t *testing.T) {
	job := lease.Job{Name: "x", Pause: day, Retry: func(error) time.Duration { return day }}
	for name, run := range map[string]func(lease.Store) error{
		"the pause of Retry": func(s lease.Store) error {
			return lease.RunLoop(bg, s, job, func(context.Context, lease.Grant) error { return errors.New("transient failure") })
		},
		"RunLoop": func(s lease.Store) error {
			return lease.RunLoop(bg, s, job, func(context.Context, lease.Grant) error { return nil })
		},
		"RunSchedule": func(s lease.Store) error {
			return lease.RunSchedule(bg, s, job, lease.Every(day), func(context.Context, time.Time, lease.Grant) error { return nil })
		},
	} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			drain, cancel := context.WithTimeoutCause(bg, time.Second, errInjected)
			defer cancel()
			start := time.Now()
			if err := run(closingStore{s, drain}); !errors.Is(err, lease.ErrClosed) || !errors.Is(err, errInjected) || time.Since(start) > time.Second {
				t.Errorf("%s: %v after %v, want why the store stopped, after a second", name, err, time.Since(start))
			}
		})
	}
}
