package gocronlease_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	gocronlease "github.com/raftlease/raftlease/integration/gocron"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// serve is the code of the package overview.
func serve(ctx context.Context, store lease.Store, sendReport func(context.Context, lease.Grant) error) error {
	locker, err := gocronlease.NewLocker(store, gocronlease.LockerConfig{})
	if err != nil {
		return err
	}
	defer locker.Close()
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	if err != nil {
		return err
	}
	defer scheduler.Shutdown()
	task := gocron.NewTask(func(ctx context.Context) error {
		return locker.Do(ctx, "report", sendReport)
	})
	_, err = scheduler.NewJob(gocron.CronJob("* * * * *", false), task, gocron.WithName("report"))
	if err != nil {
		return err
	}
	scheduler.Start()
	<-ctx.Done()
	return nil
}

// connection is a replica's connection to the store. Once it is cut, the replica can neither renew nor release.
type connection struct {
	lease.Store
	cut atomic.Bool
}

func (c *connection) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if c.cut.Load() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return c.Store.Renew(ctx, g, ttl)
}

func (c *connection) Release(ctx context.Context, g lease.Grant) error {
	if c.cut.Load() {
		return lease.ErrUnavailable
	}
	return c.Store.Release(ctx, g)
}

// startServing runs serve until stop is called.
func startServing(t *testing.T, store lease.Store, sendReport func(context.Context, lease.Grant) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error)
	go func() { result <- serve(ctx, store, sendReport) }()
	return func() {
		cancel()
		if err := <-result; err != nil {
			t.Error(err)
		}
	}
}

func TestOverview_ACutOffJobStopsBeforeItsSuccessorStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		var started, working atomic.Int64
		work := func(ctx context.Context, _ lease.Grant) error {
			started.Add(1)
			if working.Add(1) > 1 {
				t.Error("two replicas work at once")
			}
			defer working.Add(-1)
			<-ctx.Done()
			return nil
		}
		first := &connection{Store: store}
		defer startServing(t, first, work)()
		time.Sleep(70 * time.Second)
		defer startServing(t, store, work)()
		first.cut.Store(true)
		time.Sleep(time.Minute)
		if n := started.Load(); n != 2 {
			t.Errorf("%d runs have started, want 2", n)
		}
		first.cut.Store(false)
	})
}

// A lease that stayed for its TTL would make all replicas skip the ticks in that time.
func TestOverview_AnExitJustAfterARunLeavesNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		ran := make(chan struct{})
		process := &connection{Store: store}
		stop := startServing(t, process, func(context.Context, lease.Grant) error {
			close(ran)
			return nil
		})
		<-ran
		time.Sleep(500 * time.Millisecond)
		stop()
		process.cut.Store(true)
		if left, err := store.List(t.Context(), ""); err != nil || len(left) > 0 {
			t.Errorf("the store has the leases %+v; error: %v", left, err)
		}
	})
}
