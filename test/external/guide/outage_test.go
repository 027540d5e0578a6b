package guide

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// Without a majority, a node blocks until the context ends. No snippet may rely on its caller for that.
func TestSnippets_ReturnWithoutAMajority(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		store := c.Nodes["a"]
		c.Close(c.Nodes["b"])
		c.Close(c.Nodes["c"])
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		for name, call := range map[string]func() error{
			"handler": func() error {
				if status := post(store, "1", payAtOnce); status == http.StatusServiceUnavailable {
					return fmt.Errorf("status %d", status)
				}
				return nil
			},
			"Lock":        func() error { return lockOrder(ctx, store, "1", payAtOnce) },
			"RunAll":      func() error { return lockAccountsAtOnce(ctx, store, "ann", "shop", nil) },
			"Run":         func() error { return payOrder(ctx, store, "1", payAtOnce) },
			"three calls": func() error { return importBatches(ctx, store, "a", 0, nil) },
			"permits":     func() error { return loadWithPermit(ctx, store, func(context.Context, string) error { return nil }) },
			"findLeader": func() error {
				_, err := findLeader(ctx, store)
				return err
			},
		} {
			began := time.Now()
			err := call()
			t.Logf("%s: %v after %v", name, err, time.Since(began))
			if err == nil || time.Since(began) > 15*time.Second {
				t.Errorf("%s: want an error within 15s", name)
			}
		}
	})
}
