package run

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
	_ "github.com/raftlease/raftlease/test/kit/bubble"
)

// slowReadStore is an in-memory store whose Get responds after readDelay.
type slowReadStore struct {
	*memstore.Store
	readDelay time.Duration
}

func (s slowReadStore) Get(ctx context.Context, name string) (lease.Record, error) {
	select {
	case <-time.After(s.readDelay):
		return s.Store.Get(ctx, name)
	case <-ctx.Done():
		return lease.Record{}, context.Cause(ctx)
	}
}

// The default timeout of --no-wait is long enough for a distant cluster. With a round trip of 600 ms, the handshakes
// and the first request take three seconds.
func TestRun_NoWaitAllowsForADistantCluster(t *testing.T) {
	for delay, wantErr := range map[time.Duration]bool{3 * time.Second: false, time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			backend := slowReadStore{memstore.New(), delay}
			defer backend.Close()
			o := options{job: lease.Job{Name: "job", NoWait: true}}
			o.applyTimeout(cli.DefaultTimeout, false)
			if err := checkReachable(t.Context(), new(cli.Invocation), backend, o); (err != nil) != wantErr {
				t.Errorf("with a response after %v: error %v, want an error: %t", delay, err, wantErr)
			}
		})
	}
}

// Cron starts the command in three consecutive periods while the lease is held for maintenance. After the release, only
// one of the three invocations runs the job.
func TestRunOnce_QueuedStartsCauseOneRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := slowReadStore{Store: memstore.New()}
		defer backend.Close()
		maintenance, err := backend.Acquire(t.Context(), "report", "maintenance", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		o := options{job: lease.Job{Name: "report", Logger: slog.New(slog.DiscardHandler)}}
		if err := o.once.Set("1m"); err != nil {
			t.Fatal(err)
		}
		var runs atomic.Int64
		var starts sync.WaitGroup
		for range 3 {
			starts.Go(func() {
				err := runUnderLease(t.Context(), new(cli.Invocation), backend, o, func(context.Context, lease.Grant) error {
					runs.Add(1)
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Minute)
		}
		if err := backend.Release(t.Context(), maintenance); err != nil {
			t.Error(err)
		}
		starts.Wait()
		if n := runs.Load(); n != 1 {
			t.Errorf("%d runs followed the pause, want 1", n)
		}
	})
}
