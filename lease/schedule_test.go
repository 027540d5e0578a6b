package lease_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no time zones

	"github.com/raftlease/raftlease/lease"
)

func TestSchedule(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	at := func(s string) time.Time {
		t.Helper()
		at, err := time.ParseInLocation(time.DateTime, s, berlin)
		if err != nil {
			t.Fatal(err)
		}
		return at
	}
	for _, c := range []struct {
		name        string
		schedule    lease.Schedule
		after, want string
	}{
		{"before", lease.Daily(3, 30, berlin), "2026-12-04 03:29:59", "2026-12-04 03:30:00"},
		{"at the time", lease.Daily(3, 30, berlin), "2026-12-04 03:30:00", "2026-12-05 03:30:00"},
		{"at the end of a year", lease.Daily(3, 30, berlin), "2026-12-31 12:00:00", "2027-01-01 03:30:00"},
		{"the day has 23 hours", lease.Daily(3, 30, berlin), "2026-03-28 03:30:00", "2026-03-29 03:30:00"},
		{"each hour", lease.Every(time.Hour), "2026-12-04 03:30:00", "2026-12-04 04:00:00"},
		{"on the hour", lease.Every(time.Hour), "2026-12-04 03:00:00", "2026-12-04 04:00:00"},
	} {
		if got := c.schedule(at(c.after)); !got.Equal(at(c.want)) {
			t.Errorf("%s: %v after %s, want %s", c.name, got, c.after, c.want)
		}
	}
}

// On one day of the year, 02:30 occurs twice in Berlin and midnight twice in Havana; on another day, they do not
// occur at all. Daily still has one slot per day, never before the requested time.
func TestDaily_DaylightSavingTime(t *testing.T) {
	for _, c := range []struct {
		zone         string
		hour, minute int
	}{{"Europe/Berlin", 2, 30}, {"America/Havana", 0, 0}} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		schedule := lease.Daily(c.hour, c.minute, zone)
		slot := time.Date(2025, 12, 31, c.hour, c.minute, 0, 0, zone)
		for day := 1; day <= 365; day++ {
			slot = schedule(slot)
			early := slot.Hour()*60+slot.Minute() < c.hour*60+c.minute
			if slot.YearDay() != day || early {
				t.Errorf("%v on day %d of the year, want %d:%02d or the first time after a gap", slot, day, c.hour, c.minute)
			}
		}
	}
}

// With three replicas that restart periodically, every slot runs exactly once.
func TestRunSchedule_RunsEachSlotOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		var mu sync.Mutex
		runs := map[time.Time]int{}
		first := time.Now().Truncate(time.Hour).Add(time.Hour)
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				for ctx.Err() == nil {
					ctx, cancel := context.WithTimeout(ctx, 7*time.Hour+time.Minute)
					err := lease.RunSchedule(ctx, s.otherProcess(), lease.Job{Name: "x", TTL: ttl}, lease.Every(time.Hour),
						func(_ context.Context, slot time.Time, _ lease.Grant) error {
							mu.Lock()
							defer mu.Unlock()
							runs[slot]++
							if late := time.Since(slot); late < 0 || late > time.Second {
								t.Errorf("%v late", late)
							}
							return nil
						})
					cancel()
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		time.Sleep(49*time.Hour + time.Minute)
		cancel()
		all.Wait()
		for n := range 49 {
			if slot := first.Add(time.Duration(n) * time.Hour); runs[slot] != 1 {
				t.Errorf("%v ran %d times", slot, runs[slot])
			}
		}
		if len(runs) > 50 {
			t.Errorf("%d times ran", len(runs))
		}
	})
}

// Of the slots missed during a long run or an outage of the store, only the latest runs.
func TestRunSchedule_CatchesUpOnMissedSlots(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var slots []time.Duration
		start := time.Now().Truncate(time.Minute)
		ctx, cancel := context.WithTimeout(bg, 20*time.Minute+time.Second)
		defer cancel()
		err := lease.RunSchedule(ctx, s, lease.Job{Name: "x", TTL: ttl}, lease.Every(time.Minute),
			func(_ context.Context, slot time.Time, _ lease.Grant) error {
				slots = append(slots, slot.Sub(start)/time.Minute)
				switch len(slots) {
				case 1:
					time.Sleep(3*time.Minute + time.Second)
				case 2:
					s.disconnect()
					time.AfterFunc(10*time.Minute+30*time.Second, s.clearFaults)
				}
				return nil
			})
		if err != nil {
			t.Error(err)
		}
		if len(slots) < 5 || slots[0] != 1 || slots[1] != 4 || slots[2] != 14 || slots[3] != 15 {
			t.Errorf("ran the minutes %d", slots)
		}
	})
}

func TestRunSchedule_Ends(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		job := lease.Job{Name: "x", TTL: ttl}
		run := func(schedule lease.Schedule, err error) error {
			return lease.RunSchedule(bg, s, job, schedule, func(context.Context, time.Time, lease.Grant) error { return err })
		}
		if err := run(lease.Every(time.Hour), errInjected); !errors.Is(err, errInjected) {
			t.Errorf("%v, want the error of the job", err)
		}
		n := 0
		thrice := func(after time.Time) time.Time {
			n++
			if n > 3 {
				return time.Time{}
			}
			return after.Add(time.Hour)
		}
		if err := run(thrice, nil); err != nil {
			t.Errorf("%v at the end of the schedule", err)
		}
		job.TTL = -1
		if err := run(lease.Every(time.Hour), nil); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("%v, want ErrInvalid", err)
		}
		job.TTL = ttl
		time.AfterFunc(time.Minute, func() { s.Close() })
		if err := run(lease.Every(time.Hour), nil); !errors.Is(err, lease.ErrClosed) {
			t.Errorf("%v, want ErrClosed", err)
		}
	})
}

// Job.Retry repeats the function after a transient error, under the same grant.
func TestJob_Retry(t *testing.T) {
	for name, run := range map[string]func(lease.Store, lease.Job, func(context.Context, lease.Grant) error) error{
		"Run": func(s lease.Store, j lease.Job, f func(context.Context, lease.Grant) error) error {
			return lease.Run(bg, s, j, f)
		},
		"RunLoop": func(s lease.Store, j lease.Job, f func(context.Context, lease.Grant) error) error {
			return lease.RunLoop(bg, s, j, f)
		},
		"Once": func(s lease.Store, j lease.Job, f func(context.Context, lease.Grant) error) error {
			ran, err := lease.Once(bg, s, j, noon, f)
			if !ran {
				t.Error("Once says that it did not run")
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				n := 0
				job := lease.Job{Name: "x", TTL: ttl, Retry: func(err error) time.Duration {
					if errors.Is(err, errInjected) {
						return time.Minute
					}
					return 0
				}}
				fatal := errors.New("no such table")
				start := time.Now()
				err := run(s, job, func(ctx context.Context, g lease.Grant) error {
					if err := errors.Join(ctx.Err(), g.Check()); err != nil || g.Token != 1 {
						t.Errorf("try %d: %v, token %d", n, err, g.Token)
					}
					n++
					if n < 4 {
						return errInjected
					}
					return fatal
				})
				if !errors.Is(err, fatal) || n != 4 || time.Since(start) != 3*time.Minute {
					t.Errorf("%v after %d tries and %v", err, n, time.Since(start))
				}
			})
		})
	}
}
