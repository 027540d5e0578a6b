package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func TestCompare_RunsEverySpike(t *testing.T) {
	for _, c := range limitingContenders {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var out strings.Builder
			err := compare(t.Context(), []string{"-systems=", "-contenders=", "-schedulers=", "-spikes", c.name, "-rounds=1", "-duration=5ms", "-out", t.TempDir()}, &out, &out)
			if strings.Contains(out.String(), servers.ErrNotInstalled.Error()) && os.Getenv("CI") == "" {
				t.Skip(&out)
			}
			if err != nil || !strings.Contains(out.String(), "| "+c.title+" | ") {
				t.Errorf("error %v, want a row for the system:\n%s", err, &out)
			}
		})
	}
}

// A lock that keeps a strict order always goes to a request that has no time left, unless the wait is limited.
func TestSpike_CountsOnlyCompletedWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		connect := callersOn([]lease.Store{store, store, store})
		if share, err := spikes[0].measure(t.Context(), connect, 4*time.Second); err != nil || share > 0.15 {
			t.Errorf("%v: %v served, want at most 0.15; error: %v", spikes[0], share, err)
		}
		if share, err := spikes[1].measure(t.Context(), connect, 4*time.Second); err != nil || share < 0.99 || share > 1 {
			t.Errorf("%v: %v served, want all; error: %v", spikes[1], share, err)
		}
	})
}

func TestSpike_ReportsABrokenLock(t *testing.T) {
	for want, locked := range map[string]withLock{
		"too many holders": func(_ context.Context, _ time.Duration, work func()) error { work(); return nil },
		"refused":          func(context.Context, time.Duration, func()) error { return errors.New("refused") },
	} {
		synctest.Test(t, func(t *testing.T) {
			connect := func(context.Context, int, int) (withLock, error) { return locked, nil }
			if _, err := spikes[0].measure(t.Context(), connect, time.Second); err == nil || err.Error() != want {
				t.Errorf("got the error %v, want %q", err, want)
			}
		})
	}
}
