package membership

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// A duration that is meant as "never" works, or is refused. Which multiples overflow depends on the value.
func TestDurations_DoNotOverflow(t *testing.T) {
	for _, never := range []time.Duration{9999 * 24 * time.Hour, 999_999 * time.Hour, math.MaxInt64} {
		nodetest.InMemory(t, []string{"a"}, func(t *testing.T, c *nodetest.Cluster) {
			cfg := c.Config("a")
			cfg.DiskTimeout, cfg.DrainTimeout = never, never
			n, err := c.OpenConfig(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			remote := c.Client(client.Config{Addrs: []string{n.Addr()}, AttemptTimeout: never})
			job := lease.Job{Name: "x", MaxWait: never, Poll: never, ReleaseTimeout: never}
			for _, store := range []lease.Store{n, remote} {
				nodetest.Acquire(t, n, job.Name, "crashed")
				err := lease.Run(t.Context(), store, job, func(ctx context.Context, _ lease.Grant) error {
					time.Sleep(lease.DefaultTTL)
					return ctx.Err()
				})
				if err != nil {
					t.Errorf("%v on a %T: %v", never, store, err)
				}
			}
			if err := errors.Join(remote.Close(), n.Close()); err != nil {
				t.Errorf("%v: %v", never, err)
			}
			if _, err := raftlease.Recover(cfg.Dir, never); !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("a recovery that waits for %v: got %v, want a refusal", never, err)
			}
		})
	}
}
