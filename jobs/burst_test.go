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

const concurrentCalls = 8 // of a runner on a polled store

// burst runs jobs that are due together on two replicas, and applies a fault to one when half of them have been called. It returns the
// number of jobs that were never called, and called twice. Each run ends with work.
func (s *service) burst(jobCount int, options jobs.Options, work jobFunc, fault func(*replica)) (lost, repeated int) {
	var mu sync.Mutex
	called := map[string]bool{}
	s.wrap = func(store jobs.Store) jobs.Store { return slowStore{store, 20 * time.Millisecond} }
	half := make(chan struct{})
	s.startReplicas(2, func(r *jobs.Runner, _ string) {
		for i := range jobCount {
			r.Cron(fmt.Sprint("tenant/", i), "1 0 * * *", func(ctx context.Context, run *jobs.Run) error {
				mu.Lock()
				if called[run.Name] {
					repeated++
				} else if len(called) == jobCount/2 {
					close(half)
				}
				called[run.Name] = true
				mu.Unlock()
				return work(ctx, run)
			}, options)
		}
	})
	<-half
	fault(s.replicas[0])
	sleepUntil(2 * time.Minute)
	s.stopAll()
	return jobCount - len(called), repeated
}

func TestBurst_AFaultCostsFewRuns(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	cutOff := func(r *replica) { r.disconnectFor(18 * time.Second) }
	outage := func(r *replica) {
		for _, r := range r.service.replicas {
			cutOff(r)
		}
	}
	for name, c := range map[string]struct {
		fault                    func(*replica)
		attempts, lost, repeated int
	}{
		"stop":                {fault: (*replica).stop},
		"outage":              {fault: outage},
		"partition":           {fault: cutOff},
		"crash":               {fault: (*replica).kill, lost: 2 * concurrentCalls},
		"crash with attempts": {fault: (*replica).kill, attempts: 3, repeated: 2 * concurrentCalls},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.withoutWatch = true
				if lost, repeated := s.burst(200, jobs.Options{Attempts: c.attempts}, doNothing, c.fault); lost > c.lost || repeated > c.repeated {
					t.Errorf("%d lost and %d repeated, want at most %d and %d", lost, repeated, c.lost, c.repeated)
				}
			})
		})
	}
}

func TestBurst_ACrashRepeatsFewRunsThatSaveACheckpoint(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.withoutWatch = true
		save := func(ctx context.Context, run *jobs.Run) error { return run.Checkpoint(ctx, []byte("cursor")) }
		if lost, repeated := s.burst(150, jobs.Options{Attempts: 3}, save, (*replica).kill); lost > 0 || repeated > 2*concurrentCalls {
			t.Errorf("%d lost and %d repeated, want 0 and at most %d", lost, repeated, 2*concurrentCalls)
		}
	})
}

// The store is just fast enough to start all runs within CatchUp, if their checkpoints wait.
func TestBurst_CheckpointsSkipNoTimeWithAShortCatchUp(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.withoutWatch = true
		save := func(ctx context.Context, run *jobs.Run) error { return run.Checkpoint(ctx, []byte("cursor")) }
		if lost, _ := s.burst(150, jobs.Options{CatchUp: 1700 * time.Millisecond}, save, func(*replica) {}); lost > 0 {
			t.Errorf("%d times were skipped", lost)
		}
	})
}

// The burst takes longer than Timeout, but not longer than CatchUp.
func TestBurst_ACheckpointFailsNoRunWithAShortTimeout(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.withoutWatch = true
		save := func(ctx context.Context, run *jobs.Run) error {
			err := run.Checkpoint(ctx, []byte("cursor"))
			if err != nil {
				t.Error(err)
			}
			return err
		}
		s.burst(150, jobs.Options{CatchUp: 30 * time.Second, Timeout: 500 * time.Millisecond}, save, func(*replica) {})
	})
}

// Jobs ask for more calls than a slow store can serve. Another job still runs at each of its times.
func TestBusyJobsStarveNoOther(t *testing.T) {
	for name, add := range map[string]func(r *jobs.Runner, name string){
		"loops that return": func(r *jobs.Runner, name string) { r.Loop(name, doNothing) },
		"loops that give way": func(r *jobs.Runner, name string) {
			fail := func(context.Context, *jobs.Run) error { return errors.New("down") }
			r.Loop(name, fail, jobs.Options{Attempts: 1, Backoff: time.Second, MaxBackoff: time.Second})
		},
		"runs that save checkpoints": func(r *jobs.Runner, name string) {
			r.Cron(name, "* * * * *", func(ctx context.Context, run *jobs.Run) (err error) {
				for err == nil {
					err = run.Checkpoint(ctx, []byte(time.Now().String()))
				}
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.withoutWatch, s.config.TTL = true, 3*time.Second // a loop that gives way returns sooner with a short TTL
				s.wrap = func(store jobs.Store) jobs.Store { return slowStore{store, time.Second} }
				s.startReplicas(1, func(r *jobs.Runner, _ string) {
					r.Cron("report", "* * * * *", s.recordScheduledTime)
					for i := range 3 * concurrentCalls {
						add(r, fmt.Sprint("busy/", i))
					}
				})
				sleepUntil(4*time.Minute - time.Second)
				s.wantEvents("00:01", "00:02", "00:03")
			})
		})
	}
}

func (r *replica) disconnectFor(d time.Duration) {
	r.disconnected.Store(true)
	time.AfterFunc(d, func() { r.disconnected.Store(false) })
}

// startHook calls a function when it has stored the start of a run.
type startHook struct {
	jobs.Store
	started func()
}

func (s startHook) Put(ctx context.Context, g lease.Grant, data []byte) error {
	err := s.Store.Put(ctx, g, data)
	if strings.Contains(string(data), `"current"`) {
		s.started()
	}
	return err
}

// A fault hits the only replica between the start of a run and the call of its function.
func TestUncalledRun(t *testing.T) {
	stop, cutOff := func(r *replica) { r.cancel() }, func(r *replica) { r.disconnectFor(2 * time.Minute) }
	nothing := func(*service) {}
	once := func(s *service) {
		_, err := lease.Once(s.t.Context(), s.store, lease.Job{Name: "report"}, time.Now().Truncate(time.Hour), func(context.Context, lease.Grant) error {
			s.recordEvent("once")
			return nil
		})
		s.must(err)
	}
	cancel := func(s *service) { s.must(jobs.Cancel(s.t.Context(), s.store, "report")) }
	for _, c := range []struct {
		name      string
		options   jobs.Options
		fault     func(*replica)
		meanwhile func(*service)
		peers     int
		want      string
	}{
		{"stop", jobs.Options{}, stop, nothing, 1, "1"},
		{"outage", jobs.Options{}, cutOff, nothing, 0, "1"},
		{"outage with attempts", jobs.Options{Attempts: 2, Restartable: true}, cutOff, nothing, 0, "1"},
		{"recorded as crashed", jobs.Options{}, cutOff, nothing, 1, "1"},
		{"retried by a peer", jobs.Options{Attempts: 2}, cutOff, nothing, 1, "2"},
		{"canceled", jobs.Options{}, cutOff, cancel, 0, ""},
		{"canceled and recorded as crashed", jobs.Options{}, cutOff, cancel, 1, ""},
		{"after CatchUp", jobs.Options{CatchUp: 115 * time.Second}, cutOff, nothing, 0, ""},
		{"only the next attempt is within CatchUp", jobs.Options{CatchUp: time.Minute, Attempts: 2, Backoff: 5 * time.Minute}, cutOff, nothing, 0, "2"},
		{"stop beside lease.Once", jobs.Options{}, stop, once, 1, "1"},
		{"outage beside lease.Once", jobs.Options{}, cutOff, once, 0, "once"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAndWithoutWatch(t, func(t *testing.T, s *service) {
				var first atomic.Pointer[replica]
				fault := sync.OnceFunc(func() { c.fault(first.Load()) })
				s.wrap = func(store jobs.Store) jobs.Store { return startHook{store, fault} }
				release := func(r *jobs.Runner, _ string) {
					r.Cron("report", "@hourly", func(_ context.Context, run *jobs.Run) error {
						s.recordEvent("%d", run.Attempt)
						return nil
					}, c.options)
				}
				sleepUntil(59 * time.Minute)
				s.startReplicas(1, release)
				first.Store(s.replicas[0])
				sleepUntil(61 * time.Minute)
				c.meanwhile(s)
				s.startReplicas(c.peers, release)
				time.Sleep(10 * time.Minute)
				s.wantEvents(strings.Fields(c.want)...)
			})
		})
	}
}
