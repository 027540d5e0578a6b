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

// dataAway is a store whose data cannot be read before one time, nor written before another.
type dataAway struct {
	*faulty
	gets, puts time.Time
}

func (d dataAway) Get(ctx context.Context, name string) (lease.Record, error) {
	if time.Now().Before(d.gets) {
		return lease.Record{}, lease.ErrUnavailable
	}
	return d.faulty.Get(ctx, name)
}

func (d dataAway) Put(ctx context.Context, g lease.Grant, data []byte) error {
	if time.Now().Before(d.puts) {
		return lease.ErrUnavailable
	}
	return d.faulty.Put(ctx, g, data)
}

// scheduled runs a replica for the time d, and returns the slots that it ran.
func scheduled(t *testing.T, s lease.Store, schedule lease.Schedule, d time.Duration) (slots []string) {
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
	inBubble(t, func(t *testing.T, s *faulty) { // which begins at midnight, on January 1
		for _, c := range []struct {
			name           string
			down, away, up time.Duration
			want           []string
		}{
			{"the first deployment", 12 * time.Hour, 0, day, []string{"Jan  2 03:00:00"}},
			{"nothing was missed", time.Hour, 0, time.Hour, nil},
			{"one night was missed", day, 0, time.Second, []string{"Jan  3 03:00:00"}},
			{"it was made up for already", 0, 0, time.Second, nil},
			{"three nights were missed", 3 * day, 0, day, []string{"Jan  6 03:00:00", "Jan  7 03:00:00"}},
			{"the store comes later than the replica", day, time.Minute, time.Hour, []string{"Jan  8 03:00:00"}},
		} {
			time.Sleep(c.down)
			store := dataAway{faulty: s, gets: time.Now().Add(c.away)}
			if got := scheduled(t, store, lease.Daily(3, 0, time.UTC), c.up); !slices.Equal(got, c.want) {
				t.Errorf("%s: ran %q, want %q", c.name, got, c.want)
			}
		}
	})
}

func TestRunSchedule_DownForManySlots(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		calls := 0
		seconds := func(after time.Time) time.Time {
			if calls++; calls > 100 {
				t.Fatal("it goes through all the times that were missed")
			}
			if after.Location() != time.Local { // a cron expression is read in the zone of after
				t.Errorf("the schedule is asked in the zone %v", after.Location())
			}
			return lease.Every(time.Second)(after)
		}
		scheduled(t, s, seconds, 1500*time.Millisecond)
		time.Sleep(day)
		if got, want := scheduled(t, s, seconds, time.Millisecond), []string{"Jan  2 00:00:01"}; !slices.Equal(got, want) {
			t.Errorf("ran %q, want %q", got, want)
		}
	})
}

func TestRunSchedule_LostBeforeTheSlotWasMarked(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		const back = 3*time.Hour + time.Minute
		time.AfterFunc(3*time.Hour+time.Second, s.cut)
		time.AfterFunc(back, s.noCut)
		got := scheduled(t, dataAway{faulty: s, puts: time.Now().Add(back)}, lease.Daily(3, 0, time.UTC), day)
		if want := []string{"Jan  1 03:00:00"}; !slices.Equal(got, want) {
			t.Errorf("ran %q, want %q", got, want)
		}
	})
}

func TestRunSchedule_RefusesBeforeTheFirstNight(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		for _, job := range []lease.Job{{}, {Name: "x", TTL: -1}, {Name: "x", Slots: 2}} {
			begun := time.Now()
			err := lease.RunSchedule(bg, s, job, lease.Every(day), func(context.Context, time.Time, lease.Grant) error { return nil })
			if !errors.Is(err, lease.ErrInvalid) || time.Since(begun) > 0 {
				t.Errorf("%v after %v, want ErrInvalid at once", err, time.Since(begun))
			}
		}
	})
}

// stopping is a store that closes when drain ends.
type stopping struct {
	*faulty
	drain context.Context
}

func (s stopping) Hold() (context.Context, func()) { return s.drain, func() {} }

func TestRun_StoreStopsBetweenTwoRuns(t *testing.T) {
	job := lease.Job{Name: "x", Pause: day, Retry: func(error) time.Duration { return day }}
	for name, run := range map[string]func(lease.Store) error{
		"the pause of Retry": func(s lease.Store) error {
			return lease.RunLoop(bg, s, job, func(context.Context, lease.Grant) error { return errors.New("it will pass") })
		},
		"RunLoop": func(s lease.Store) error {
			return lease.RunLoop(bg, s, job, func(context.Context, lease.Grant) error { return nil })
		},
		"RunSchedule": func(s lease.Store) error {
			return lease.RunSchedule(bg, s, job, lease.Every(day), func(context.Context, time.Time, lease.Grant) error { return nil })
		},
	} {
		inBubble(t, func(t *testing.T, s *faulty) {
			drain, cancel := context.WithTimeoutCause(bg, time.Second, errCable)
			defer cancel()
			begun := time.Now()
			if err := run(stopping{s, drain}); !errors.Is(err, lease.ErrClosed) || !errors.Is(err, errCable) || time.Since(begun) > time.Second {
				t.Errorf("%s: %v after %v, want why the store stopped, after a second", name, err, time.Since(begun))
			}
		})
	}
}
