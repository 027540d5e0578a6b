package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// quota refuses a put that grows the data of all leases beyond a limit, as a cluster does.
type quota struct {
	mu    sync.Mutex
	limit int
	sizes map[string]int
	used  int
}

type quotaStore struct {
	jobs.Store
	*quota
}

func (s quotaStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	growth := len(data) - s.sizes[g.Name]
	if growth > 0 && s.used+growth > s.limit {
		return &lease.FullError{Fault: lease.Fault{Field: "data"}}
	}
	s.used, s.sizes[g.Name] = s.used+growth, len(data)
	return s.Store.Put(ctx, g, data)
}

func (q *quota) setLimit(limit func(used int) int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limit = limit(q.used)
}

func (s *service) withQuota(limit int) *quota {
	q := &quota{limit: limit, sizes: map[string]int{}}
	s.wrap = func(store jobs.Store) jobs.Store { return quotaStore{store, q} }
	return q
}

var errLong = errors.New(strings.Repeat("connection refused; ", 30))

// The quota is that of 5,000 jobs, scaled down to 10.
func TestQuota_ErrorTextsCostNoRun(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		q := s.withQuota(16 << 20 / 500)
		var down atomic.Bool
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			for i := range 10 {
				r.Cron(fmt.Sprint("tenant/", i), "* * * * *", func(context.Context, *jobs.Run) error {
					if down.Load() {
						return errLong
					}
					return nil
				}, jobs.Options{Attempts: 3})
			}
		})
		sleepUntil(10*time.Minute + 30*time.Second)
		down.Store(true)
		time.Sleep(2 * time.Minute)
		down.Store(false)
		time.Sleep(4 * time.Minute)
		for i := range 10 {
			s.wantStatus(fmt.Sprint("tenant/", i), "idle {14 6 0 0 0}")
		}

		// A new job and its checkpoint take their room from the history of the others.
		q.setLimit(func(used int) int { return used })
		s.must(s.replicas[0].runner.SetCron("tenant/new", "* * * * *", func(ctx context.Context, run *jobs.Run) error {
			time.Sleep(10 * time.Second) // a record that is being written gives up no room
			return run.Checkpoint(ctx, make([]byte, 500))
		}))
		time.Sleep(time.Minute)
		s.wantStatus("tenant/new", "idle {1 0 0 0 0}")
	})
}

// Other data fills the quota before the jobs have ever run, and takes all room that becomes free.
func TestQuota_FullCostsNoRunOutcomeOrCommand(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		q, store := s.withQuota(1<<20), s.wrap(s.store)
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Cron("cron", "* * * * *", func(ctx context.Context, run *jobs.Run) error {
				if run.Attempt == 1 {
					return errLong
				}
				return nil
			}, jobs.Options{Attempts: 2, Timeout: time.Hour})
			r.Loop("loop", func(ctx context.Context, run *jobs.Run) error {
				return errors.Join(workFor(4*time.Minute)(ctx, run), errLong)
			})
		})
		q.setLimit(func(int) int { return 0 })
		sleepUntil(10*time.Minute + 30*time.Second)
		for _, name := range []string{"cron", "loop"} {
			s.must(jobs.Pause(t.Context(), store, name, time.Hour))
		}
		s.must(jobs.Trigger(t.Context(), store, "cron"))
		_, err := jobs.Rerun(t.Context(), store, "cron", time.Now().Truncate(time.Minute))
		s.must(err)
		time.Sleep(time.Minute)
		s.wantStatus("cron", "paused {12 12 0 0 1}")
		s.wantStatus("loop", "paused {0 2 1 0 0}")
	})
}
