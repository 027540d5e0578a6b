package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// acquireCalls are the ways to acquire the name "lock" for the owner "b", with strings in the memory of a request.
var acquireCalls = map[string]func(context.Context, lease.FullStore, *borrow.Buffer) (lease.Grant, error){
	"Acquire": func(ctx context.Context, s lease.FullStore, request *borrow.Buffer) (lease.Grant, error) {
		return s.Acquire(ctx, request.String("lock"), request.String("b"), 10*time.Second)
	},
	"AcquireWait": func(ctx context.Context, s lease.FullStore, request *borrow.Buffer) (lease.Grant, error) {
		return s.AcquireWait(ctx, request.String("lock"), request.String("b"), 10*time.Second)
	},
	"AcquireAll": func(ctx context.Context, s lease.FullStore, request *borrow.Buffer) (lease.Grant, error) {
		names := []string{request.String("other"), request.String("lock")}
		defer clear(names)
		grants, err := s.AcquireAll(ctx, names, request.String("b"), 10*time.Second)
		if err != nil {
			return lease.Grant{}, err
		}
		return grants[1], nil
	},
}

// G1: a grant excludes others and expires, although its caller has overwritten the name and the owner.
func TestBorrowed_GrantOutlastsItsRequest(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		leader := c.Leader()
		for kind, store := range map[string]lease.FullStore{"leader": leader, "follower": c.Follower(), "client": c.Client(client.Config{Addrs: []string{leader.Addr()}})} {
			for call, acquire := range acquireCalls {
				var request borrow.Buffer
				g, err := acquire(t.Context(), store, &request)
				request.Reuse()
				if err != nil || g.Name != "lock" || g.Owner != "b" {
					t.Fatalf("%s on the %s: got %q for %q, %v", call, kind, g.Name, g.Owner, err)
				}
				_, err = store.Acquire(t.Context(), "lock", "second", time.Second)
				nodetest.AssertError(t, err, lease.ErrHeld)
				time.Sleep(g.TTL + time.Second)
				assertOwner(t, leader, "lock", "")

				g.Name, g.Owner = request.String(g.Name), request.String(g.Owner)
				_, err = store.Renew(t.Context(), g, time.Minute)
				request.Reuse()
				if lost, ok := errors.AsType[*lease.LostError](err); !ok || lost.Name != "lock" || lost.Owner != "b" {
					t.Errorf("renewal on the %s: got %+v, %v", kind, lost, err)
				}
			}
		}
	})
}

func TestBorrowed_AcquireIsAbandonedAfterItsRequest(t *testing.T) {
	withSlowResponses(t, func(t *testing.T, leader *raftlease.Node, caller lease.FullStore) {
		for _, acquire := range acquireCalls {
			cancelWhenGranted(t, leader, func() {}, func(ctx context.Context) error {
				var request borrow.Buffer
				defer request.Reuse()
				_, err := acquire(ctx, caller, &request)
				return err
			})
			time.Sleep(time.Second)
			assertOwner(t, leader, "lock", "")
		}
	})
}

func TestBorrowed_ConfigOutlastsItsRequest(t *testing.T) {
	var request borrow.Buffer
	n, err := raftlease.Open(raftlease.Config{
		ID: request.String("a"), Dir: request.String(t.TempDir()), Listen: request.String("127.0.0.1:0"), Cluster: raftlease.Alone(), Logger: nodetest.Logger(t),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	request.Reuse()
	nodetest.Acquire(t, n, "lock", "b")
	if got := n.Status().ID; got != "a" {
		t.Errorf("the node's ID is %q, want a", got)
	}
}
