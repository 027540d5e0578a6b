package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func TestCompare_RunsEveryLockPerKey(t *testing.T) {
	for _, c := range limitingContenders {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var out strings.Builder
			args := strings.Fields("-systems= -contenders= -spikes= -schedulers= -workers=1,2 -rounds=1 -duration=5ms")
			err := compare(t.Context(), append(args, "-keys", c.name, "-out", t.TempDir()), &out, &out)
			if strings.Contains(out.String(), servers.ErrNotInstalled.Error()) && os.Getenv("CI") == "" {
				t.Skip(&out)
			}
			if err != nil || !strings.Contains(out.String(), "| "+c.title+" | ") {
				t.Errorf("error %v, want a row for the system:\n%s", err, &out)
			}
		})
	}
}

// The replicas take 1, 2 and 7 ms, so a caller that uses them in turn completes three locks in 10 ms.
func TestKeys_CallersShareReplicasButNoKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locked sync.Map
		connect := func(_ context.Context, replica int) (withKey, error) {
			return func(_ context.Context, key string, _ time.Duration, _ func()) error {
				_, shared := locked.LoadOrStore(key, true)
				if shared {
					return errors.New("two callers share " + key)
				}
				defer locked.Delete(key)
				time.Sleep([]time.Duration{1, 2, 7}[replica] * time.Millisecond)
				return nil
			}, nil
		}
		for _, callers := range []int{1, 256} {
			want := keyResult{PerSecond: 300 * float64(callers), P50: 2, P99: 7}
			if got, err := measureKeyLocks(t.Context(), connect, callers, 250*time.Millisecond); err != nil || got != want {
				t.Errorf("%d callers: %+v, %v; want %+v", callers, got, err, want)
			}
		}
	})
}

func TestKeys_ReportsABrokenLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := memstore.New(), memstore.New()
		defer a.Close()
		connect := keyCallersOn([]lease.Store{a, b, b})
		if checkKeyExclusion(t.Context(), connect) == nil {
			t.Error("no error for replicas that do not exclude each other")
		}
		b.Close()
		if _, err := measureKeyLocks(t.Context(), connect, 1, time.Second); !errors.Is(err, lease.ErrClosed) {
			t.Errorf("got the error %v, want that of the closed store", err)
		}
	})
}
