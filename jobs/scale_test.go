package jobs_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// slowStore delays each read and put, so that calls wait for each other.
type slowStore struct {
	jobs.Store
	delay time.Duration
}

func (s slowStore) Get(ctx context.Context, name string) (lease.Record, error) {
	time.Sleep(s.delay)
	return s.Store.Get(ctx, name)
}

func (s slowStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	time.Sleep(s.delay)
	return s.Store.Put(ctx, g, data)
}

func addTenants(r *jobs.Runner, n int, f func(context.Context, *jobs.Run) error) {
	for i := range n {
		r.Cron(fmt.Sprint("tenant/", i), "* * * * *", f)
	}
}

func doNothing(context.Context, *jobs.Run) error { return nil }

// Four replicas start in the same instant, so each finds every record missing.
func TestRegister_WritesEachRecordOnce(t *testing.T) {
	const jobCount, writesPerCommit = 400, 3
	withService(t, func(t *testing.T, s *service) {
		s.withoutWatch, s.wrap = true, func(store jobs.Store) jobs.Store { return slowStore{store, time.Millisecond} }
		register := func(r *jobs.Runner, _ string) { addTenants(r, jobCount, doNothing) }
		s.startReplicas(4, register)
		if writes := s.writeCount.Swap(0); writes > 2*writesPerCommit*jobCount {
			t.Errorf("%d writes for %d new jobs", writes, jobCount)
		}
		s.startReplicas(1, register)
		if writes := s.writeCount.Load(); writes > 0 {
			t.Errorf("%d writes for unchanged jobs", writes)
		}
	})
}

func TestRegister_BacksOffWhileTheQuotaIsFull(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		q := s.withQuota(0)
		s.startReplicas(1, func(r *jobs.Runner, _ string) { addTenants(r, 1, doNothing) })
		s.wantLog("cannot register the job", "job=tenant/0", "raise Quota.Data (--max-data)")
		time.Sleep(time.Minute)
		s.writeCount.Store(0)
		sleepUntil(11*time.Minute + time.Second)
		if attempts := s.writeCount.Load() / 3; attempts < 19 || attempts > 41 {
			t.Errorf("%d attempts in ten minutes, want one in 15 to 30 s", attempts)
		}
		q.setLimit(func(int) int { return 1 << 20 })
		time.Sleep(time.Minute)
		s.wantStatus("tenant/0", "idle {1 0 0 0 0}")
	})
}
