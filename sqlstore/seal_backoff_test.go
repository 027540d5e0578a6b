package sqlstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// 200 callers keep writing to a sealed table. Each learns the reason, the server sees few of them, and no call is refused
// once the seal is gone.
func TestSeal_BacksOff(t *testing.T) {
	for _, ctx := range []context.Context{bg, batching} {
		synctest.Test(t, func(t *testing.T) {
			var unsealed atomic.Bool
			var refused atomic.Int64
			s := (&fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
				if unsealed.Load() {
					return oneRowOf(int64(7))
				}
				refused.Add(1)
				return response{err: fmt.Errorf("%w: %s", sqlState("23514"), sealMarker)}
			}}).newStore(t, Postgres, Config{})
			defer s.Close()
			began := time.Now()
			var callers sync.WaitGroup
			for range 200 {
				time.Sleep(time.Millisecond)
				callers.Go(func() {
					for ; time.Since(began) < 10*time.Second; time.Sleep(100 * time.Millisecond) {
						if err := s.Release(ctx, grantA); !errors.Is(err, ErrSealed) || !errors.Is(err, lease.ErrUnavailable) {
							t.Errorf("error %v, want ErrSealed and lease.ErrUnavailable", err)
							return
						}
					}
				})
			}
			callers.Wait()
			if n := refused.Load(); n > 24 {
				t.Errorf("the server refused %d statements in %v, want two per second", n, time.Since(began))
			}
			unsealed.Store(true)
			if err := s.Release(bg, grantA); err != nil {
				t.Errorf("after the seal: %v", err)
			}
			if took := releaseMany(t, s, 10); took >= sealRetryInterval/10 {
				t.Errorf("further calls took %v", took)
			}
		})
	}
}
