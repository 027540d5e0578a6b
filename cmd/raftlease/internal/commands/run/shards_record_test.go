package run

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// shardHost runs a shardRecord around a function that stands for the programs of a host.
type shardHost struct {
	record  *shardRecord
	running atomic.Bool
	starts  atomic.Int32
	stderr  strings.Builder // read it only after stop
	stop    func()
}

func startShardHost(t *testing.T, store jobs.Store, count int) *shardHost {
	h := new(shardHost)
	h.record = newShardRecord(store, "orders", count, lease.DefaultTTL, &h.stderr)
	h.stop = runInBackground(t, func(ctx context.Context) error {
		return h.record.runUnlessPaused(ctx, func(ctx context.Context, mayStart <-chan struct{}) error {
			select {
			case <-mayStart:
				h.starts.Add(1)
				h.running.Store(true)
				<-ctx.Done()
				h.running.Store(false)
			case <-ctx.Done():
			}
			return nil
		})
	})
	time.Sleep(5 * time.Second)
	return h
}

// runInBackground calls f until stop is called or the test ends.
func runInBackground(t *testing.T, f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		if err := f(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(done.Wait)
	return func() {
		cancel()
		done.Wait()
	}
}

// refusingStore fails its reads or its puts with the given errors. Reads succeed from recoversAt on, if that is set.
type refusingStore struct {
	jobs.Store
	getErr, putErr error
	recoversAt     time.Time
	puts           atomic.Int32
}

func (s *refusingStore) Get(ctx context.Context, name string) (lease.Record, error) {
	if s.getErr != nil && (s.recoversAt.IsZero() || time.Now().Before(s.recoversAt)) {
		return lease.Record{}, s.getErr
	}
	return s.Store.Get(ctx, name)
}

func (s *refusingStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	s.puts.Add(1)
	if s.putErr != nil {
		return s.putErr
	}
	return s.Store.Put(ctx, g, data)
}

func newMemoryStore(t *testing.T) jobs.Store {
	store := memstore.New()
	t.Cleanup(func() { store.Close() })
	return store
}

func ordersStatus(t *testing.T, store jobs.Store) jobs.Status {
	t.Helper()
	status, err := jobs.Get(t.Context(), store, "orders")
	if err != nil {
		t.Fatal(err)
	}
	return status
}

func TestShardRecord_PauseHoldsForNewHostsUntilItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemoryStore(t)
		first := startShardHost(t, store, 4)
		if err := jobs.Pause(t.Context(), store, "orders", time.Hour); err != nil {
			t.Fatal(err)
		}
		second := startShardHost(t, &refusingStore{Store: store, getErr: lease.ErrUnavailable, recoversAt: time.Now().Add(time.Minute)}, 4)
		time.Sleep(59 * time.Minute)
		if first.running.Load() || first.starts.Load() != 1 || second.starts.Load() != 0 {
			t.Errorf("during the pause: running %v, %d and %d starts", first.running.Load(), first.starts.Load(), second.starts.Load())
		}
		time.Sleep(time.Minute)
		if !first.running.Load() || !second.running.Load() {
			t.Error("a host has not started after the pause")
		}
	})
}

func TestShardRecord_IsNoPreconditionOfTheShards(t *testing.T) {
	for want, store := range map[string]*refusingStore{
		"not allowed":   {getErr: &lease.DeniedError{}},
		"cannot accept": {putErr: &lease.FullError{}},
		"unsupported":   {putErr: errors.ErrUnsupported},
	} {
		synctest.Test(t, func(t *testing.T) {
			store.Store = newMemoryStore(t)
			h := startShardHost(t, store, 4)
			time.Sleep(10 * time.Minute)
			if !h.running.Load() || h.starts.Load() != 1 || store.puts.Load() > 11 {
				t.Errorf("%s: running %v after %d starts and %d puts", want, h.running.Load(), h.starts.Load(), store.puts.Load())
			}
			h.stop()
			if got := h.stderr.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) {
				t.Errorf("stderr has %q, want one line with %q", got, want)
			}
		})
	}
}

func TestShardRecord_SaysWhyItCannotStart(t *testing.T) {
	for outage, lines := range map[time.Duration]int{25 * time.Second: 0, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			h := startShardHost(t, &refusingStore{Store: newMemoryStore(t), getErr: lease.ErrUnavailable, recoversAt: time.Now().Add(outage)}, 4)
			time.Sleep(2 * time.Hour)
			h.stop()
			if got := h.stderr.String(); strings.Count(got, "\n") != lines || strings.Count(got, "unavailable") != lines {
				t.Errorf("after an outage of %v, stderr has %q, want %d lines with its cause", outage, got, lines)
			}
		})
	}
}

func TestShardRecord_LeavesAJobOfAnotherKindAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemoryStore(t)
		runner := jobs.New(store, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		runner.Cron("orders", "@yearly", func(context.Context, *jobs.Run) error { return nil })
		stopRunner := runInBackground(t, runner.Run)
		time.Sleep(time.Second)
		stopRunner()
		if err := jobs.Pause(t.Context(), store, "orders", 0); err != nil {
			t.Fatal(err)
		}
		h := startShardHost(t, store, 4)
		time.Sleep(10 * time.Minute)
		if got := ordersStatus(t, store); got.Kind != jobrecord.KindCron || !h.running.Load() {
			t.Errorf("the job is %+v, and running is %v", got, h.running.Load())
		}
		if err := jobs.Forget(t.Context(), store, "orders"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if got := ordersStatus(t, store); got.Shards != 4 {
			t.Errorf("after the other job was forgotten: %+v", got)
		}
	})
}

func TestShardRecord_ShowsAConflictAndRecoversFromARollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemoryStore(t)
		startShardHost(t, store, 4)
		canary := startShardHost(t, store, 8)
		if got := ordersStatus(t, store); got.Shards != 8 {
			t.Errorf("after the canary has started: %+v", got)
		}
		time.Sleep(15 * time.Minute)
		if got := ordersStatus(t, store); got.Conflict == "" {
			t.Errorf("no conflict: %+v", got)
		}
		canary.stop()
		time.Sleep(5 * time.Minute)
		if got := ordersStatus(t, store); got.Shards != 4 || got.Conflict != "" {
			t.Errorf("after the rollback: %+v", got)
		}
	})
}

func TestShardRecord_RecordsExitsWithoutGrowing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &refusingStore{Store: newMemoryStore(t)}
		h := startShardHost(t, store, 4)
		time.Sleep(time.Hour)
		if n := store.puts.Load(); n != 1 {
			t.Errorf("%d puts in an hour without exits, want 1", n)
		}
		h.record.addExit(jobrecord.Result{Shard: "0"}, nil)
		for range 10 {
			h.record.addExit(jobrecord.Result{Shard: "1"}, errors.New(strings.Repeat("x", 1000)))
		}
		time.Sleep(5 * time.Second)
		companion, err := store.Get(t.Context(), "orders"+jobrecord.Suffix)
		if c := ordersStatus(t, store).Counts; err != nil || c.Succeeded != 1 || c.Failed != 10 || len(companion.Data) != shardRecordSize {
			t.Errorf("%+v in %d bytes; error: %v", c, len(companion.Data), err)
		}
	})
}
