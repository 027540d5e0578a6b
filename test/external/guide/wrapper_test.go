package guide

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// Closing a node stops the holders that use it through a wrapper only if the wrapper has the methods of lease.Drainer.
func TestWrapper_MustPassOnDrainer(t *testing.T) {
	type hidingStore struct{ lease.CommonStore }
	type drainingStore struct {
		lease.CommonStore
		lease.Drainer
	}
	for name, tt := range map[string]struct {
		wrap        func(*raftlease.Node) lease.Store
		wantStopped bool
	}{
		"the node":    {func(n *raftlease.Node) lease.Store { return tracedStore{n} }, true},
		"Drainer":     {func(n *raftlease.Node) lease.Store { return drainingStore{n, n} }, true},
		"CommonStore": {func(n *raftlease.Node) lease.Store { return hidingStore{n} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				node := c.Nodes["a"]
				h, err := lease.Lock(t.Context(), tt.wrap(node), lease.Job{Name: "orders/leader", TTL: time.Minute})
				check(t, err)
				stop := context.AfterFunc(h.Context(), func() { _ = h.Unlock() })
				defer h.Unlock()
				defer stop()
				c.Close(node)
				stopped := h.Context().Err() != nil
				_, err = c.Nodes["b"].Get(t.Context(), "orders/leader")
				if released := errors.Is(err, lease.ErrNotFound); stopped != tt.wantStopped || released != tt.wantStopped {
					t.Errorf("holder stopped: %t, lease released: %t; want %t for both", stopped, released, tt.wantStopped)
				}
			})
		})
	}
}
