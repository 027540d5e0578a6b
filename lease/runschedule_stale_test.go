package lease_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// outageStore is a store whose Acquire and Get fail between two times.
type outageStore struct {
	lease.Store
	lease.DataStore
	lease.Inspector
	from, until time.Time
}

func (u outageStore) down() bool {
	now := time.Now()
	return !now.Before(u.from) && now.Before(u.until)
}

func (u outageStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if u.down() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return u.Store.Acquire(ctx, name, owner, ttl)
}

func (u outageStore) Get(ctx context.Context, name string) (lease.Record, error) {
	if u.down() {
		return lease.Record{}, lease.ErrUnavailable
	}
	return u.Inspector.Get(ctx, name)
}

// RunSchedule promises that only the latest missed slot runs, whether the slots were missed because the
// store was unavailable or because the job was still running.
func TestRunSchedule_RunsOnlyTheLatestMissedSlot(t *testing.T) {
	for name, c := range map[string]struct {
		replicas        int
		outage, overrun time.Duration // both begin with the slot 01:00
	}{
		"overrun, one replica":    {replicas: 1, overrun: 270 * time.Minute},
		"overrun, three replicas": {replicas: 3, overrun: 270 * time.Minute},
		"outage, one replica":     {replicas: 1, outage: 270 * time.Minute},
		"outage, three replicas":  {replicas: 3, outage: 270 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // virtual time starts at midnight
				memory := memstore.New()
				defer memory.Close()
				start := time.Now()
				var store lease.Store = memory
				if c.outage > 0 {
					from := start.Add(time.Hour + time.Minute)
					store = outageStore{memory, memory, memory, from, start.Add(time.Hour + c.outage)}
				}
				ctx, stop := context.WithTimeout(t.Context(), 390*time.Minute)
				defer stop()
				var (
					mu       sync.Mutex
					runs     []string
					replicas sync.WaitGroup
				)
				for range c.replicas {
					replicas.Go(func() {
						job := lease.Job{Name: "hourly"}
						lease.RunSchedule(ctx, store, job, lease.Every(time.Hour), func(_ context.Context, slot time.Time, _ lease.Grant) error {
							mu.Lock()
							runs = append(runs, slot.UTC().Format("15:04")+" at "+time.Now().UTC().Format("15:04"))
							mu.Unlock()
							if slot.Sub(start) == time.Hour {
								time.Sleep(c.overrun)
							}
							time.Sleep(time.Second)
							return nil
						})
					})
				}
				replicas.Wait()
				if want := []string{"01:00 at 01:00", "05:00 at 05:30", "06:00 at 06:00"}; !slices.Equal(runs, want) {
					t.Errorf("ran the slots %q, want %q", runs, want)
				}
			})
		})
	}
}

// A replica that cannot acquire the lease in time reports the slot as skipped and continues with the next one.
func TestRunSchedule_SkipsASlotThatItCannotAcquire(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		start := time.Now()
		store := outageStore{s, s, s, start.Add(time.Minute), start.Add(90 * time.Minute)}
		ctx, stop := context.WithTimeout(t.Context(), 150*time.Minute)
		defer stop()
		var rec eventRecorder
		var ran []time.Duration
		job := lease.Job{Name: "hourly", NoWait: true, Events: rec.add}
		err := lease.RunSchedule(ctx, store, job, lease.Every(time.Hour), func(_ context.Context, slot time.Time, _ lease.Grant) error {
			ran = append(ran, slot.Sub(start))
			return nil
		})
		if err != nil || !slices.Equal(ran, []time.Duration{2 * time.Hour}) {
			t.Errorf("ran the slots %v with error %v, want only the second", ran, err)
		}
		if e, _ := rec.first(t, lease.HoldSkipped); e.Slot.Sub(start) != time.Hour || !errors.Is(e.Err, lease.ErrUnavailable) {
			t.Errorf("skipped %v because of %v, want the first slot and ErrUnavailable", e.Slot.Sub(start), e.Err)
		}
	})
}
