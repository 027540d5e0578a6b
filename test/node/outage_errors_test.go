package node

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

func TestOutage_ErrorNamesItsOperationOnce(t *testing.T) {
	type store interface {
		lease.FullStore
		Waiters(context.Context, string) ([]lease.Waiting, error)
		Handover(context.Context, string, string) (uint64, error)
	}
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		leader, survivor := c.Leader(), c.Follower()
		g := nodetest.Acquire(t, leader, "orders", "a")
		remote := c.Client(client.Config{Addrs: []string{survivor.Addr()}})
		for _, n := range c.Nodes {
			if n != survivor {
				c.Close(n)
			}
		}
		time.Sleep(time.Minute)
		errorOf := func(_ any, err error) error { return err }
		for kind, s := range map[string]store{"node": survivor, "client": remote} {
			for _, call := range []func(context.Context) error{
				func(ctx context.Context) error { return errorOf(s.Acquire(ctx, g.Name, "b", time.Minute)) },
				func(ctx context.Context) error { return errorOf(s.AcquireAll(ctx, []string{g.Name}, "b", time.Minute)) },
				func(ctx context.Context) error { return errorOf(s.Renew(ctx, g, time.Minute)) },
				func(ctx context.Context) error { return s.Release(ctx, g) },
				func(ctx context.Context) error { return errorOf(s.Get(ctx, g.Name)) },
				func(ctx context.Context) error { return errorOf(s.List(ctx, g.Name)) },
				func(ctx context.Context) error { return errorOf(s.Waiters(ctx, g.Name)) },
				func(ctx context.Context) error { return errorOf(s.Handover(ctx, g.Name, "b")) },
				func(ctx context.Context) error {
					return errorOf(lease.Lock(ctx, s, lease.Job{Name: g.Name, MaxWait: 30 * time.Millisecond}))
				},
			} {
				ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
				if err := call(ctx); err == nil || strings.Count(err.Error(), `"orders"`) != 1 {
					t.Errorf("%s: got %v, want an error that names the lease once", kind, err)
				}
				cancel()
			}
		}
		time.Sleep(time.Minute) // for the release of an unused grant
	})
}
