package lease_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var noon = time.Date(1999, 12, 4, 12, 0, 0, 0, time.UTC)

// callOnceAndCount calls Once with a job that increments *ran, and reports whether the job ran.
func callOnceAndCount(t testing.TB, s lease.Store, slot time.Time, ran *int) bool {
	t.Helper()
	didRun, err := lease.Once(bg, s, lease.Job{Name: "x", TTL: ttl}, slot, func(context.Context, lease.Grant) error {
		*ran++
		return nil
	})
	if err != nil {
		t.Errorf("once at %v: %v", slot, err)
	}
	return didRun
}

func TestOnce_RunsOnlyLaterSlots(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ran := 0
		for _, c := range []struct {
			slot time.Time
			runs bool
		}{
			{noon, true}, {noon, false}, {noon.Add(-time.Hour), false}, {noon.Add(1), true}, {noon, false},
			{noon.Add(1).In(time.FixedZone("elsewhere", 3600)), false}, {noon.Add(time.Hour), true},
		} {
			if didRun := callOnceAndCount(t, s, c.slot, &ran); didRun != c.runs {
				t.Errorf("%v ran: %v, want %v", c.slot, didRun, c.runs)
			}
		}
		if ran != 3 {
			t.Errorf("ran %d times", ran)
		}
	})
}

// Several replicas call Once at the same moment. The replicas that do not run the slot return nil promptly: they
// neither get ErrHeld nor wait for the long job to end.
func TestOnce_AtTheSameMoment(t *testing.T) {
	for name, job := range map[string]lease.Job{
		"waiting": {}, "a second": {MaxWait: time.Second}, "not waiting": {NoWait: true},
	} {
		t.Run(name, func(t *testing.T) {
			job.Name, job.TTL = "x", ttl
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				var ran atomic.Int32
				var all sync.WaitGroup
				for range 5 {
					all.Go(func() {
						start, s := time.Now(), s.otherProcess()
						s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
							defer time.Sleep(time.Millisecond) // so that all replicas try to acquire before the slot is marked
							return call(ctx)
						}
						didRun, err := lease.Once(bg, s, job, noon, func(context.Context, lease.Grant) error {
							ran.Add(1)
							time.Sleep(time.Hour)
							return nil
						})
						if took := time.Since(start); err != nil || didRun != (took > time.Hour) || (took > time.Second && !didRun) {
							t.Errorf("ran: %v, %v after %v", didRun, err, took)
						}
					})
				}
				time.Sleep(time.Minute)
				later := job
				later.NoWait = true
				_, err := lease.Once(bg, s.otherProcess(), later, noon.Add(time.Minute), func(context.Context, lease.Grant) error { return nil })
				if !errors.Is(err, lease.ErrHeld) {
					t.Errorf("%v for the next slot, want ErrHeld", err)
				}
				all.Wait()
				if ran.Load() != 1 {
					t.Errorf("ran %d times", ran.Load())
				}
			})
		})
	}
}

// No slot runs twice, even if the replicas' timers fire at different times and every run fails quickly.
func TestOnce_ShiftedReplicas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var mu sync.Mutex
		runs := map[time.Time]int{}
		var all sync.WaitGroup
		for i := range 10 {
			all.Go(func() {
				time.Sleep(time.Duration(i) * 7 * time.Second)
				for n := range 20 {
					slot := noon.Add(time.Duration(n) * time.Minute)
					_, err := lease.Once(bg, s.otherProcess(), lease.Job{Name: "x", TTL: ttl}, slot, func(context.Context, lease.Grant) error {
						mu.Lock()
						defer mu.Unlock()
						runs[slot]++
						return errInjected // a failed run still uses up the slot
					})
					if err != nil && err != errInjected {
						t.Error(err)
					}
					time.Sleep(time.Minute)
				}
			})
		}
		all.Wait()
		for slot, n := range runs {
			if n != 1 {
				t.Errorf("%v ran %d times", slot, n)
			}
		}
		if len(runs) != 20 {
			t.Errorf("%d slots of 20 ran", len(runs))
		}
	})
}

// Only one of the replicas runs the slot, although all started to wait before it was marked.
func TestOnce_WaitingTogether(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		acquireAsOtherOwner(t, s, ttl)
		var ran, returned int
		var mu sync.Mutex
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() {
				didRun, err := lease.Once(bg, s, lease.Job{Name: "x", TTL: ttl}, noon, func(context.Context, lease.Grant) error { return nil })
				if err != nil {
					t.Error(err)
				}
				mu.Lock()
				defer mu.Unlock()
				returned++
				if didRun {
					ran++
				}
			})
		}
		all.Wait()
		if ran != 1 || returned != 5 {
			t.Errorf("%d of %d ran the slot", ran, returned)
		}
	})
}

// putInterceptor is a store whose Put the test wraps.
type putInterceptor struct {
	*faultyStore
	put func(call func() error) error
}

func (m putInterceptor) Put(ctx context.Context, g lease.Grant, data []byte) error {
	return m.put(func() error { return m.Store.Put(ctx, g, data) })
}

// Once records the slot before the job starts. It retries a write whose outcome is unknown, and does not run the job if
// the write fails.
func TestOnce_MarksTheSlotBeforeRunning(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ran, calls := 0, 0
		uncertain := putInterceptor{s, func(call func() error) error {
			if err := call(); err != nil {
				t.Error(err)
			}
			calls++
			if calls < 4 {
				return lease.ErrUnknownOutcome
			}
			if ran != 0 {
				t.Error("ran before it was marked")
			}
			return nil
		}}
		if !callOnceAndCount(t, uncertain, noon, &ran) || ran != 1 || calls != 4 {
			t.Errorf("ran %d times after %d calls", ran, calls)
		}

		broken := putInterceptor{s, func(call func() error) error {
			if _, err := s.Break(bg, "x"); err != nil {
				t.Error(err)
			}
			return call()
		}}
		didRun, err := lease.Once(bg, broken, lease.Job{Name: "x", TTL: ttl}, noon.Add(time.Hour), failIfCalled(t))
		if didRun || !errors.Is(err, lease.ErrLost) {
			t.Errorf("%v, %v, want ErrLost", didRun, err)
		}

		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		never := putInterceptor{s, func(func() error) error { return lease.ErrUnavailable }}
		didRun, err = lease.Once(ctx, never, lease.Job{Name: "x", TTL: ttl}, noon.Add(time.Hour), failIfCalled(t))
		if didRun || !errors.Is(err, lease.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v, %v, want ErrUnavailable and the context's error", didRun, err)
		}
		assertFree(t, s, "x")
	})
}

func TestOnce_BadInput(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		job := lease.Job{Name: "x", TTL: ttl}
		for _, c := range []struct {
			store lease.Store
			slot  time.Time
		}{
			{polledStore{s}, noon}, {s, time.Time{}}, {s, noon.AddDate(9000, 0, 0)},
		} {
			if didRun, err := lease.Once(bg, c.store, job, c.slot, failIfCalled(t)); didRun || !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("%T at %v: %v, %v", c.store, c.slot, didRun, err)
			}
		}
		g := acquireAsOtherOwner(t, s, time.Minute)
		for _, data := range []string{"row 7", "raftlease-once/1 yesterday", "raftlease-once/2 2026-12-04T12:00:00Z"} {
			if err := s.Store.Put(bg, g, []byte(data)); err != nil {
				t.Fatal(err)
			}
			if didRun, err := lease.Once(bg, s, job, noon, failIfCalled(t)); didRun || !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("with data %q: %v, %v", data, didRun, err)
			}
		}
	})
}

func TestOnce_Disabled(t *testing.T) {
	didRun, err := lease.Once(bg, nil, lease.Job{Name: "x", Disabled: true}, noon, func(context.Context, lease.Grant) error { return errInjected })
	if !didRun || err != errInjected {
		t.Errorf("%v, %v", didRun, err)
	}
}

// A slot that ran a year early blocks no earlier slot, and does not run again.
func TestOnce_AfterASlotFarAhead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		now, ran := time.Now(), 0
		for _, slot := range []time.Time{now.AddDate(1, 0, 0), now, now, now.AddDate(1, 0, 0)} {
			callOnceAndCount(t, s, slot, &ran)
		}
		if ran != 2 {
			t.Errorf("%d runs for 2 slots", ran)
		}
	})
}

// A replica that could not record the slot releases the lease despite Job.AtLeast, so that another can run the slot.
func TestOnce_AtLeastIsForAJobThatRan(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		start := time.Now()
		job := lease.Job{Name: "x", TTL: ttl, MaxWait: time.Second, AtLeast: time.Hour}
		ran, err := lease.Once(bg, dataOutageStore{faultyStore: s, putsFailUntil: start.Add(time.Minute)}, job, noon, runUntilCanceled)
		if ran || err == nil || time.Since(start) > job.MaxWait {
			t.Errorf("ran: %v, %v after %v; want an error after %v", ran, err, time.Since(start), job.MaxWait)
		}
		time.Sleep(time.Millisecond) // MaxWait has passed, so the release runs in the background
		assertFree(t, s, "x")
	})
}
