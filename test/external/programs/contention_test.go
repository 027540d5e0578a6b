package programs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/lease"
)

const (
	holdTime = 20 * time.Millisecond
	maxWait  = 2 * time.Second // less than the default of Job.Poll
)

// callNowAndThen makes the given number of calls on each replica, with pauses that let some of them collide. The pauses
// grow with the calls, or the lock would never be free on a slow machine.
func callNowAndThen(t *testing.T, calls int, call func(replica int) error) {
	random := seed.Rand(t)
	var all sync.WaitGroup
	for replica := range replicas {
		all.Go(func() {
			for i := range calls {
				began := time.Now()
				if err := call(replica); err != nil {
					t.Errorf("call %d of replica %d: %v", i, replica, err)
					return
				}
				time.Sleep(2*time.Since(began) + random.Duration(10*holdTime))
			}
		})
	}
	all.Wait()
}

// holdFunc calls work under the lease of a job, as lease.Run does.
type holdFunc = func(ctx context.Context, s lease.Store, job lease.Job, work func(context.Context, lease.Grant) error) error

// lockAndUnlock is a holdFunc whose wait has a context of its own, which ends before the work begins.
func lockAndUnlock(ctx context.Context, s lease.Store, job lease.Job, work func(context.Context, lease.Grant) error) error {
	waiting, cancel := context.WithCancel(ctx)
	h, err := lease.Lock(waiting, s, job)
	cancel()
	if err != nil {
		return err
	}
	return errors.Join(work(h.Context(), h.Grant()), h.Context().Err(), h.Unlock())
}

func TestLock_ABriefHolderFailsNoCall(t *testing.T) {
	for name, hold := range map[string]holdFunc{"Run": lease.Run, "Lock": lockAndUnlock} {
		runTrials(t, trial{name, allStores, func(t *testing.T, d deployment) {
			const calls = 20
			var sheet timesheet
			callNowAndThen(t, calls, func(replica int) error {
				job := lease.Job{Name: "account/7", MaxWait: maxWait}
				if !clock.Virtual() {
					job.MaxWait = timing.Limit(maxWait)
				}
				return hold(t.Context(), d.stores[replica], job, func(_ context.Context, g lease.Grant) error {
					defer sheet.begin(replica, g.Token)()
					time.Sleep(holdTime)
					return nil
				})
			})
			if got := sheet.read(); got.peak != 1 || len(got.tokens) != replicas*calls || !slices.IsSorted(got.tokens) {
				t.Errorf("%d of %d calls worked, %d at once; tokens in order: %v", len(got.tokens), replicas*calls, got.peak, slices.IsSorted(got.tokens))
			}
		}})
	}
}

// crowd is a program whose callers all ask for the same leases at once.
type crowd struct {
	name    string
	permits int
	call    func(ctx context.Context, s lease.Store, work func() error) error
}

var crowds = []crowd{
	{"Slots", 5, func(ctx context.Context, s lease.Store, work func() error) error {
		return lease.Run(ctx, s, lease.Job{Name: "import", Slots: 5}, func(context.Context, lease.Grant) error { return work() })
	}},
	{"RunAll", 1, func(ctx context.Context, s lease.Store, work func() error) error {
		return lease.RunAll(ctx, s, lease.Job{}, []string{"account/1", "account/2"}, func(context.Context, []lease.Grant) error { return work() })
	}},
}

// run checks that every caller works, and no more of them at once than there are permits.
func (c crowd) run(t *testing.T, d deployment, size int) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var sheet timesheet
	var callers sync.WaitGroup
	var report sync.Once
	for i := range size {
		callers.Go(func() {
			err := c.call(ctx, d.stores[i%replicas], func() error {
				defer sheet.begin(i%replicas, 0)()
				time.Sleep(holdTime)
				return nil
			})
			if err != nil {
				report.Do(func() { t.Errorf("caller %d: %v", i, err) })
			}
		})
	}
	callers.Wait()
	if got := sheet.read(); len(got.tokens) != size || got.peak > c.permits {
		t.Errorf("%d of %d callers worked, and %d at once with %d permits", len(got.tokens), size, got.peak, c.permits)
	}
}

// countRequests runs a large crowd on a store with watches, where the cost of a grant must not depend on its size.
func (c crowd) countRequests(t *testing.T, d deployment) {
	const size, limit = 300, 15
	var requests atomic.Int64
	for i, s := range d.stores {
		d.stores[i] = &countingStore{s.(lease.FullStore), &requests}
	}
	c.run(t, d, size)
	perGrant := float64(requests.Load()) / size
	t.Logf("%.1f requests per grant", perGrant)
	if perGrant > limit {
		t.Errorf("want at most %d", limit)
	}
}

func TestCrowds(t *testing.T) {
	for _, c := range crowds {
		runTrials(t,
			trial{c.name + "/every caller gets a turn", allStores, func(t *testing.T, d deployment) { c.run(t, d, 45) }},
			trial{c.name + "/a grant costs few requests", watchingStores, c.countRequests})
	}
}

// Lock waits as Run does, so its requests are not counted again.
func TestCrowds_LockWithSlots(t *testing.T) {
	c := crowd{permits: 5, call: func(ctx context.Context, s lease.Store, work func() error) error {
		return lockAndUnlock(ctx, s, lease.Job{Name: "import", Slots: 5}, func(context.Context, lease.Grant) error { return work() })
	}}
	runOn(t, allStores, func(t *testing.T, d deployment) { c.run(t, d, 15) })
}

// countingStore counts the requests with which a caller can wait for a lease.
type countingStore struct {
	lease.FullStore
	requests *atomic.Int64
}

func (s *countingStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	s.requests.Add(1)
	return s.FullStore.Acquire(ctx, name, owner, ttl)
}

func (s *countingStore) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	s.requests.Add(1)
	return s.FullStore.AcquireWait(ctx, name, owner, ttl)
}

func (s *countingStore) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	s.requests.Add(1)
	return s.FullStore.AcquireAll(ctx, names, owner, ttl)
}

func (s *countingStore) Get(ctx context.Context, name string) (lease.Record, error) {
	s.requests.Add(1)
	return s.FullStore.Get(ctx, name)
}

func (s *countingStore) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	s.requests.Add(1)
	return s.FullStore.List(ctx, prefix)
}

func (s *countingStore) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	s.requests.Add(1)
	return s.FullStore.Watch(ctx, prefix, after, fn)
}
