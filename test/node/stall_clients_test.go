package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// localReads are the calls that a member serves from its own state. Each returns the latest owner of the lease "job".
var localReads = map[string]func(context.Context, *client.Client) (string, error){
	"History": func(ctx context.Context, cl *client.Client) (string, error) {
		all, err := cl.History(ctx, "job", 0)
		if len(all) == 0 {
			return "", err
		}
		return all[len(all)-1].Owner, err
	},
	"GetStale": func(ctx context.Context, cl *client.Client) (string, error) {
		r, _, err := cl.GetStale(ctx, "job")
		return r.Owner, err
	},
	"ListStale": func(ctx context.Context, cl *client.Client) (string, error) {
		all, _, err := cl.ListStale(ctx, "job")
		if len(all) == 0 {
			return "", err
		}
		return all[0].Owner, err
	},
}

// Local reads move on from a stalled node while the cluster grants, and still need no majority.
func TestStall_LocalReads(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		stalled []string
		owner   string
	}{
		"leader":   {[]string{"a"}, "second"},
		"follower": {[]string{"b"}, "second"},
		"all":      {nodetest.ABC, "first"},
	} {
		t.Run(name, func(t *testing.T) {
			inStallCluster(t, nodetest.ABC, nil, func(t *testing.T, c stallCluster) {
				if _, err := c.Nodes["a"].Acquire(nodetest.Context(t), "job", "first", 2*time.Second); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				c.stall(tc.stalled...)
				time.Sleep(20 * time.Second)
				first := tc.stalled[0]
				if tc.owner == "second" {
					nodetest.Acquire(t, c.Nodes["c"], "job", "second")
					time.Sleep(time.Second) // the other follower applies the grant
					_, err := c.Nodes[first].History(nodetest.Context(t), "job", 0)
					nodetest.AssertError(t, err, lease.ErrUnavailable, "disk is stalled")
				}
				for name, read := range localReads {
					cl := c.Client(client.Config{Addrs: []string{c.Peers[first]}})
					if owner, err := read(nodetest.Context(t), cl); owner != tc.owner || err != nil {
						t.Errorf("%s: owner %q, error %v; want %q", name, owner, err, tc.owner)
					}
				}
			})
		})
	}
}

// A client reaches the cluster only through a balancer of connections, which first leads to the node that stalls.
// It knows nothing of the stall, and then chooses each node in turn. With many jobs, the client renews on a link.
func TestStall_ClientBehindABalancerKeepsItsLeases(t *testing.T) {
	t.Parallel()
	for _, stalled := range []string{"a", "b"} {
		for _, jobs := range []int{1, 40} {
			t.Run(fmt.Sprintf("node %s, %d jobs", stalled, jobs), func(t *testing.T) {
				inStallCluster(t, nodetest.ABC, nil, func(t *testing.T, c stallCluster) {
					var balances atomic.Bool
					var dials atomic.Int32
					cl := c.clientWith(func(addr string) string {
						switch {
						case addr != "balancer:7400":
							return ""
						case balances.Load():
							return c.Peers[nodetest.ABC[(dials.Add(1)-1)%3]]
						}
						return c.Peers[stalled]
					}, "balancer:7400")
					defer cl.Close()
					var running sync.WaitGroup
					defer running.Wait()
					for i := range jobs {
						running.Go(func() {
							job := lease.Job{Name: fmt.Sprint("job ", i), Logger: slog.New(slog.DiscardHandler)}
							err := lease.Run(t.Context(), cl, job, func(ctx context.Context, _ lease.Grant) error {
								time.Sleep(40 * time.Second)
								return context.Cause(ctx)
							})
							if err != nil {
								t.Error(err)
							}
						})
					}
					time.Sleep(12 * time.Second)
					balances.Store(true)
					c.stall(stalled)
					c.startWrite()
				})
			})
		}
	}
}

// A new connection to a member's own address would reach the same member.
func TestStall_DirectClientKeepsItsConnections(t *testing.T) {
	t.Parallel()
	inStallCluster(t, nodetest.ABC, nil, func(t *testing.T, c stallCluster) {
		c.stall(nodetest.ABC...)
		c.startWrite()
		time.Sleep(withdrawalTime)
		var dials atomic.Int32
		cl := c.clientWith(func(addr string) string {
			dials.Add(1)
			return addr
		}, c.Peers["a"])
		defer cl.Close()
		ctx, cancel := nodetest.WithTimeout(20 * time.Second)
		defer cancel()
		_, err := cl.Acquire(ctx, "job", "owner", nodetest.TTL)
		nodetest.AssertError(t, err, lease.ErrUnavailable, "disk is stalled")
		if n := dials.Load(); n > 4 { // the first call and the client's tracking of the members may both dial
			t.Errorf("%d connections to three members", n)
		}
	})
}

// clientWith returns a client whose connections go to the address that route returns. They fail if that is empty.
func (c stallCluster) clientWith(route func(addr string) string, addrs ...string) *client.Client {
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		to := route(addr)
		if to == "" {
			return nil, errors.New("no route")
		}
		return c.Network.Host("client").Dial(ctx, to)
	}
	cl, err := client.Open(client.Config{Addrs: addrs, Dial: dial, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		c.T.Fatal(err)
	}
	return cl
}
