package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func TestLoop_FailingReplicaYields(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, replica string) {
			r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
				s.recordEvent("%s attempt %d", replica, run.Attempt)
				if replica == "r0" {
					panic("wrong password")
				}
				return runUntilCanceled(ctx, run)
			})
		})
		time.Sleep(time.Hour)
		s.wantEvents("r0 attempt 1", "r0 attempt 2", "r0 attempt 3", "r1 attempt 1")
		s.wantStatus("poller", "running {0 3 0 0 0}")
	})
}

func TestLoop_BacksOffWhenItFailsEverywhere(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(3, func(r *jobs.Runner, _ string) {
			r.Loop("poller", func(context.Context, *jobs.Run) error { return errors.New("gateway is down") })
		})
		time.Sleep(time.Hour)
		if failed := s.status("poller").Counts.Failed; failed < 60 || failed > 120 {
			t.Errorf("%d calls in an hour, want one or two per minute", failed)
		}
	})
}

func TestLoop_MovesAfterACrash(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) { r.Loop("sequencer", runUntilCanceled) })
		wantURL := func(want string, wantErr error) {
			t.Helper()
			if url, err := jobs.HolderURL(t.Context(), s.store, "sequencer"); url != want || !errors.Is(err, wantErr) {
				t.Errorf("HolderURL: %q, %v; want %q, %v", url, err, want, wantErr)
			}
		}
		wantURL("http://r0", nil)
		s.replicas[0].kill()
		time.Sleep(time.Minute)
		wantURL("http://r1", nil)
		s.wantStatus("sequencer", "running {0 0 0 1 0}")
		s.replicas[1].stop()
		wantURL("", jobs.ErrNoHolder)
		s.wantStatus("sequencer", "unheld {0 0 1 1 0}")
	})
}

func TestShards_SpreadFailAndAdvertise(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		register := func(r *jobs.Runner, replica string) {
			r.Shards("mail", 4, func(ctx context.Context, run *jobs.Run) error {
				if run.Shard == 2 && len(run.LastCheckpoint()) == 0 {
					s.must(run.Checkpoint(ctx, []byte("past the bad row")))
					panic("bad row")
				}
				s.recordEvent("%d http://%s", run.Shard, replica)
				return runUntilCanceled(ctx, run)
			})
		}
		s.startReplicas(2, register)
		time.Sleep(time.Minute)
		notes := s.takeEvents()
		for shard := range 4 {
			url, err := jobs.HolderURL(t.Context(), s.store, "mail", shard)
			if err != nil || len(notes) != 4 || !slices.Contains(notes, fmt.Sprint(shard, " ", url)) {
				t.Errorf("shard %d is at %q, %v; started: %q", shard, url, err, notes)
			}
		}
		if first, err := s.store.Get(t.Context(), "mail/shard/0"); err != nil || !slices.Contains(notes, "0 http://"+first.Owner[:2]) {
			t.Errorf("the owner %q does not name the replica (%v)", first.Owner, err)
		}
		if last := s.wantStatus("mail", "running {0 1 0 0 0}").LastFailure; last.Shard != "2" {
			t.Errorf("the last failure is %+v, want shard 2", last)
		}
		if _, err := jobs.HolderURL(t.Context(), s.store, "mail"); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("HolderURL without a shard: %v", err)
		}
		s.stopAll()
		s.wantStatus("mail", "unheld {0 1 0 0 0}")
	})
}

// registerByKind registers f as the job "job", for each kind of job. The cron job first runs after a minute.
var registerByKind = map[string]func(r *jobs.Runner, f func(context.Context, *jobs.Run) error){
	"loop":    func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Loop("job", f) },
	"shards":  func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Shards("job", 1, f) },
	"cron":    func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Cron("job", "* * * * *", f) },
	"startup": func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Startup("job", "v1", f) },
}

// The first holder's lease is broken. The holder cannot detect that from its deadline, so the store must reject its
// checkpoint.
func TestRun_CheckpointIsFenced(t *testing.T) {
	for kind, register := range registerByKind {
		t.Run(kind, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.startReplicas(2, func(r *jobs.Runner, _ string) {
					register(r, func(ctx context.Context, run *jobs.Run) error {
						s.recordEvent("from %q", run.LastCheckpoint())
						if len(run.LastCheckpoint()) > 0 {
							return runUntilCanceled(ctx, run)
						}
						if err := run.Checkpoint(ctx, make([]byte, 65<<10)); !errors.Is(err, lease.ErrInvalid) {
							t.Errorf("an oversized checkpoint: %v", err)
						}
						s.must(run.Checkpoint(ctx, []byte("valid")))
						_, err := s.store.Break(ctx, run.Grant.Name)
						s.must(err)
						if err := run.Checkpoint(ctx, []byte("stale")); !errors.Is(err, lease.ErrLost) {
							t.Errorf("a checkpoint without the lease: %v", err)
						}
						return runUntilCanceled(ctx, run)
					})
				})
				time.Sleep(5 * time.Minute)
				s.wantEvents(`from ""`, `from "valid"`)
			})
		})
	}
}

// refusingPuts is a store that fails each put while refuse is set.
type refusingPuts struct {
	jobs.Store
	refuse *atomic.Bool
}

func (s refusingPuts) Put(ctx context.Context, g lease.Grant, data []byte) error {
	if s.refuse.Load() {
		return lease.ErrUnavailable
	}
	return s.Store.Put(ctx, g, data)
}

// A change that the store has refused must not reach it with the next change of the record.
func TestRun_RefusedCheckpointIsNotStoredLater(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var refuse atomic.Bool
		s.wrap = func(store jobs.Store) jobs.Store { return refusingPuts{store, &refuse} }
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Cron("hourly", "@hourly", func(ctx context.Context, run *jobs.Run) error {
				s.recordEvent("from %q", run.LastCheckpoint())
				refuse.Store(true)
				defer refuse.Store(false)
				if err := run.Checkpoint(ctx, []byte("refused")); !errors.Is(err, lease.ErrUnavailable) {
					t.Errorf("a checkpoint that the store refuses: %v", err)
				}
				return nil
			})
		})
		time.Sleep(2*time.Hour + time.Minute)
		s.wantEvents(`from ""`, `from ""`)
	})
}

func TestShards_APermanentErrorCausesNoMoreCallsThanAnother(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, replicas := range []int{1, 3} {
		var calls []int
		for _, err := range []error{errors.New("timeout"), jobs.Permanent(errors.New("invalid account"))} {
			withService(t, func(t *testing.T, s *service) {
				s.startReplicas(replicas, func(r *jobs.Runner, _ string) {
					r.Shards("orders", 1, func(context.Context, *jobs.Run) error {
						s.recordEvent("call")
						return err
					}, jobs.Options{Backoff: 5 * time.Minute, MaxBackoff: 15 * time.Minute})
				})
				time.Sleep(2 * time.Hour)
				calls = append(calls, len(s.takeEvents()))
			})
		}
		if calls[1] > calls[0] || calls[1] < 8 {
			t.Errorf("%d replicas: %d calls for a permanent error, and %d for another", replicas, calls[1], calls[0])
		}
	}
}

// In a larger cluster, the first replica waits for the others, so that it does not take every shard.
func TestShards_StartPromptlyOnASingleNode(t *testing.T) {
	for _, c := range []struct {
		nodes    []string
		from, to time.Duration
	}{{[]string{"a"}, 0, 300 * time.Millisecond}, {[]string{"a", "b", "c"}, 3 * time.Second, 4 * time.Second}} {
		nodetest.InMemory(t, c.nodes, func(t *testing.T, cluster *nodetest.Cluster) {
			for _, id := range c.nodes {
				cluster.Start(id)
			}
			cluster.Ready()
			var starting sync.WaitGroup
			starting.Add(8)
			r := jobs.New(cluster.Leader(), jobs.Config{})
			r.Shards("mail", 8, func(ctx context.Context, run *jobs.Run) error {
				starting.Done()
				return runUntilCanceled(ctx, run)
			})
			began := time.Now()
			defer runInBackground(r)()
			starting.Wait()
			if took := time.Since(began); took < c.from || took > c.to {
				t.Errorf("on %d nodes, the shards started after %v, want %v to %v", len(c.nodes), took, c.from, c.to)
			}
		})
	}
}
