package gocronlease

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

type requestKey struct{}

// doFunc is the method Do of an Elector or a Locker.
type doFunc = func(context.Context, jobFunc) error

// checkLockInsideDo takes a lock inside do, and checks that the lock's context ends when the lease of do is lost.
func checkLockInsideDo(t *testing.T, ctx context.Context, store lease.Store, do doFunc) error {
	return do(context.WithValue(ctx, requestKey{}, "id"), func(ctx context.Context, g lease.Grant) error {
		h, err := lease.Lock(ctx, store, lease.Job{Name: "account/7", Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			return err
		}
		defer h.Unlock()
		if err := store.Release(ctx, g); err != nil { // the next renewal finds the lease lost
			return err
		}
		time.Sleep(time.Minute)
		if ctx.Err() == nil || h.Context().Err() == nil {
			t.Errorf("after the loss, the job's context has the error %v, and the lock's has %v", ctx.Err(), h.Context().Err())
		}
		if ctx.Value(requestKey{}) != "id" {
			t.Error("the job's context has lost its values")
		}
		return nil
	})
}

func TestDo_ALockInsideEndsWithTheOuterLease(t *testing.T) {
	forms := map[string]func(*testing.T, lease.Store) (do doFunc, stop func()){
		"Elector": func(t *testing.T, store lease.Store) (doFunc, func()) {
			elector := mustNewElector(t, store, lease.Job{Name: "leader"})
			time.Sleep(time.Second)
			return elector.Do, func() { elector.Close() }
		},
		"Locker": func(t *testing.T, store lease.Store) (doFunc, func()) {
			locker := mustNewLocker(t, store, LockerConfig{})
			lock := mustLock(t, locker, "report")
			do := func(ctx context.Context, f jobFunc) error { return locker.Do(ctx, "report", f) }
			return do, func() { assertErrorIs(t, lock.Unlock(bg), lease.ErrLost) }
		},
	}
	for name, start := range forms {
		// The job's own context may belong to a further lease, as when the whole scheduler runs under one.
		for around, job := range map[string]lease.Job{"alone": {}, "under another lease": {Name: "service"}} {
			t.Run(name+"/"+around, func(t *testing.T) {
				withStoreInVirtualTime(t, func(t *testing.T, store *memstore.Store) {
					do, stop := start(t, store)
					defer stop()
					check := func(ctx context.Context, _ lease.Grant) error { return checkLockInsideDo(t, ctx, store, do) }
					var err error
					if job.Name == "" {
						err = check(t.Context(), lease.Grant{})
					} else {
						err = lease.Run(t.Context(), store, job, check)
					}
					if err != nil {
						t.Error(err)
					}
				})
			})
		}
	}
}
