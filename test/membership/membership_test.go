package raftlease

import (
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport"
	"github.com/raftlease/raftlease/transport/memnet"
)

// standby opens a node that is no founder.
func (c *testCluster) standby(id string) *Node {
	c.t.Helper()
	cfg := c.config(id)
	cfg.Listen = c.addr(id)
	n, err := c.openAs(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes[id] = n
	return n
}

// A node that is no founder is a member without a vote. It gets one when the list of
// founders has its address, and who is taken out of the list loses its own.
func TestNode_TheListOfFoundersSaysWhoVotes(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		held := acquire(t, c.nodes["a"], "held", "somebody")
		d := c.standby("d")
		c.eventually("the new node is a member", func() bool { return len(c.leader().Status().Members) == 4 })
		r, err := d.Get(testContext(t), "held")
		if err != nil || r.Token != held.Token {
			t.Errorf("the new node reads %+v, %v", r, err)
		}
		if isVoter(c.leader(), "d") {
			t.Error("the new node has a vote and is no founder")
		}
		restart := func() {
			for id, n := range maps.Clone(c.nodes) {
				c.close(n)
				c.start(id)
				c.ready()
			}
		}
		c.peers["d"], c.peers["e"] = d.Addr(), c.addr("e")
		restart()
		c.start("e")
		c.eventually("all five have votes", func() bool { return isVoter(c.leader(), "d") && isVoter(c.leader(), "e") })
		delete(c.peers, "a")
		delete(c.peers, "b")
		c.close(c.nodes["a"])
		c.close(c.nodes["b"])
		restart()
		c.eventually("those that left have no vote", func() bool { return !isVoter(c.leader(), "a") && !isVoter(c.leader(), "b") })
		if g := acquire(t, c.nodes["d"], "other", "d"); g.Token <= held.Token {
			t.Errorf("token %d after %d", g.Token, held.Token)
		}
	})
}

// A member that comes back at another address tells the others.
func TestNode_MovesToAnotherAddress(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		n := c.follower()
		c.close(n)
		c.peers[n.ID()] = c.addr("another-host")
		moved := c.start(n.ID())
		c.eventually("everybody knows the new address", func() bool {
			for _, n := range c.nodes {
				for _, m := range n.Status().Members {
					if m.ID == moved.ID() && m.Address != moved.Addr() {
						return false
					}
				}
			}
			return true
		})
		if !isVoter(c.leader(), moved.ID()) {
			t.Error("it has lost its vote")
		}
		acquire(t, moved, "job", "owner")
	})
}

// Case 9: a member that is removed stops; what it owns keeps its promise.
func TestNode_RemovedMemberStops(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		ctx := testContext(t)
		n := c.follower()
		g, err := n.Acquire(ctx, "job", n.Owner(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.RemoveMember(ctx, n.ID()); err != nil {
			t.Fatal(err)
		}
		delete(c.nodes, n.ID())
		stopped(t, n, ErrRemoved)
		if err := g.Check(); err != nil {
			t.Errorf("the removed member's grant: %v", err)
		}
		if _, err := c.leader().Acquire(ctx, "job", "another", ttl); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("acquire what the removed member still has: %v, want %v", err, lease.ErrHeld)
		}
		if err := c.leader().RemoveMember(ctx, n.ID()); err != nil {
			t.Errorf("remove it again: %v", err)
		}
	})
}

// A node that joined a moment ago is removed: it must not take that for its first time, and
// join again.
func TestNode_RemovedAsSoonAsItJoined(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		d := c.standby("d")
		delete(c.nodes, "d")
		for len(c.leader().members.Members()) < 4 {
			time.Sleep(100 * time.Microsecond)
		}
		if err := c.leader().RemoveMember(testContext(t), "d"); err != nil {
			t.Fatal(err)
		}
		stopped(t, d, ErrRemoved)
	})
}

// A member that was removed while it was down comes back with an empty disk, as another
// server.
func TestNode_RemovedWhileItWasDown(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		n := c.follower()
		old := n.store.Identity().Disk
		c.close(n)
		if err := c.leader().RemoveMember(testContext(t), n.ID()); err != nil {
			t.Fatal(err)
		}
		again := c.start(n.ID())
		c.ready()
		if again.store.Identity().Disk == old {
			t.Error("it is a member again with a disk that was removed")
		}
		acquire(t, again, "job", "owner")
	})
}

// A change after which no majority is there could neither be committed nor taken
// back: raft uses it at once.
func TestNode_ChangesKeepALivingMajority(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		down, ctx := c.follower(), testContext(t)
		c.close(down)
		lead, other := c.leader(), c.follower()
		if err := lead.RemoveMember(ctx, other.ID()); !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), down.ID()) {
			t.Errorf("remove a living member while %s is down: %v, want %v that names it", down.ID(), err, lease.ErrInvalid)
		}
		if err := lead.RemoveMember(ctx, down.ID()); err != nil {
			t.Errorf("remove the dead one: %v", err)
		}
		acquire(t, other, "job", "owner")
	})
}

// The list of founders may have another name for an address than the node that listens
// there, which may not even know one.
func TestNode_KnowsItselfByAnotherName(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	c := prepare(t, "a", "b", "c")
	for id, addr := range c.peers {
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			t.Fatal(err)
		}
		c.peers[id] = "localhost:" + port
	}
	for id, addr := range c.peers {
		cfg := c.config(id)
		_, port, _ := net.SplitHostPort(addr)
		cfg.Listen, cfg.Insecure = ":"+port, true
		n, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[id] = n
	}
	c.ready()
	for id, n := range c.nodes {
		if n.Addr() != c.peers[id] {
			t.Errorf("node %s is at %s, want %s", id, n.Addr(), c.peers[id])
		}
	}
	acquire(t, c.follower(), "job", "owner")
}

// deaf is a network on which a host does not reach itself at the address that others use, as
// behind many routers and load balancers.
type deaf struct {
	transport.Network
	own string
}

func (d deaf) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr == d.own {
		return nil, errors.New("nobody reaches himself here")
	}
	return d.Network.Dial(ctx, addr)
}

// A founder that does not reach itself by its name in the list hears from the others which
// one it is.
func TestNode_FounderThatDoesNotReachItself(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	c := prepare(t, "a", "b", "c")
	ports := map[string]string{}
	for id, addr := range c.peers {
		_, ports[id], _ = net.SplitHostPort(addr)
		c.peers[id] = "localhost:" + ports[id]
	}
	for id := range c.peers {
		cfg := c.config(id)
		cfg.Listen, cfg.Insecure = ":"+ports[id], true
		on := host.Machine(cfg.Dir)
		on.Network = deaf{on.Network, c.peers[id]}
		n, err := OpenOn(cfg, on)
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[id] = n
	}
	c.ready()
}

// A member has moved to another host, and its old host comes back: the supervisor there
// starts the old directory again and again, which must not get in, nor make the others
// forget where the real one is.
func TestNode_OldCopyNeverGetsIn(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		n := c.follower()
		c.close(n)
		old := c.config(n.ID())
		old.Dir = filepath.Join(c.dir, "old")
		if err := os.CopyFS(old.Dir, os.DirFS(c.config(n.ID()).Dir)); err != nil {
			t.Fatal(err)
		}
		c.peers[n.ID()] = c.addr("another-host")
		moved := c.start(n.ID())
		c.ready()
		for range 5 {
			_, err := c.openAs(old)
			says(t, err, ErrDirectory, "copy")
			if s := c.leader().members.Server(moved.store.Identity().Disk); s.Address != moved.Addr() {
				t.Errorf("the leader believes that %s is at %s, want %s", moved.ID(), s.Address, moved.Addr())
			}
		}
	})
}

// G5: a disk that was set back to an older copy has forgotten what it had acknowledged,
// and only the others can tell. After all were down it waits for them, and is refused.
func TestNode_SetBackToAnOldCopy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		n, lead := c.follower(), c.leader()
		c.close(n)
		dir, backup := c.config(n.ID()).Dir, filepath.Join(c.dir, "backup")
		if err := os.CopyFS(backup, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		n = c.start(n.ID())
		c.ready()
		acquire(t, n, "job", "owner")
		for _, n := range maps.Clone(c.nodes) {
			c.close(n)
		}
		if err := errors.Join(os.RemoveAll(dir), os.Rename(backup, dir)); err != nil {
			t.Fatal(err)
		}
		n = c.start(n.ID())
		c.eventually("it waits for a majority", func() bool { return strings.Contains(n.members.Waiting(), "majority") })
		c.start(lead.ID())
		stopped(t, n, ErrDirectory, "older copy", "empty")
	})
}

// Clusters that were formed apart never mix: both have granted the same leases.
func TestNode_AloneAndThenAmongFounders(t *testing.T) {
	t.Parallel()
	c := prepare(t, "a", "b", "c")
	for _, id := range []string{"c", "a"} {
		cfg := c.config(id)
		cfg.Cluster = Alone()
		n, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		acquire(t, n, "job", id)
		if id == "c" {
			c.close(n)
		} else {
			defer n.Close()
		}
	}
	refused(t, c.config("c"), ErrDirectory, `founder "a"`, "a cluster of its own")
}

// Two operators want a voter to lead that does not answer: leaders go on to lead.
func TestNode_TransferToOneThatIsDown(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		down := c.follower()
		c.close(down)
		lead := c.leader()
		ctx, cancel := contextWithTimeout(5 * time.Second)
		defer cancel()
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				leader, err := c.follower().Transfer(ctx, down.ID())
				if err == nil || !strings.Contains(err.Error(), "who is to lead may be down") {
					t.Errorf("%q leads, which is down: %v", leader, err)
				}
			})
		}
		callers.Wait()
		if err := lead.Err(); err != nil {
			t.Errorf("the leader has stopped: %v", err)
		}
		acquire(t, lead, "job", "owner")
	})
}

// G6: without a leader nobody was asked, so nothing can have been done.
func TestNode_OperatorsHearThatNothingWasDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openOn(t, memnet.New(), "a", "b", "c")
		n := c.nodes["a"]
		refuses := func(within time.Duration) {
			t.Helper()
			first, cancel := contextWithTimeout(within)
			defer cancel()
			_, err := n.Transfer(first, "b")
			second, cancel := contextWithTimeout(within)
			defer cancel()
			for _, err := range []error{err, n.RemoveMember(second, "b")} {
				if !errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrUnknownOutcome) || strings.Contains(err.Error(), "not in a cluster") {
					t.Errorf("got %v, want that nothing was done", err)
				}
			}
		}
		for range 10 {
			refuses(0)
		}
		c.close(c.nodes["b"])
		c.close(c.nodes["c"])
		time.Sleep(10 * time.Second)
		refuses(2 * time.Second)
		c.close(n)
	})
}

func TestNode_RemovedLeaderStops(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		n := c.leader()
		if err := c.follower().RemoveMember(testContext(t), n.ID()); err != nil {
			t.Fatal(err)
		}
		delete(c.nodes, n.ID())
		stopped(t, n, ErrRemoved)
		acquire(t, c.leader(), "job", "owner")
	})
}

func TestNode_MembershipRefuses(t *testing.T) {
	n := openOne(t, lease.Limits{})
	ctx := testContext(t)
	for _, c := range []struct {
		what string
		err  error
	}{
		{"a bad id", n.RemoveMember(ctx, "a b")},
		{"removing the last voter", n.RemoveMember(ctx, "a")},
		{"a transfer to a bad id", func() error { _, err := n.Transfer(ctx, "a b"); return err }()},
		{"a transfer with nobody to go to", func() error { _, err := n.Transfer(ctx, ""); return err }()},
	} {
		if !errors.Is(c.err, lease.ErrInvalid) {
			t.Errorf("%s: %v, want %v", c.what, c.err, lease.ErrInvalid)
		}
	}
	if err := n.RemoveMember(ctx, "stranger"); err != nil {
		t.Errorf("remove a stranger: %v", err)
	}
	acquire(t, n, "job", "owner")
}

func TestNode_Break(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		ctx := testContext(t)
		g := acquire(t, c.leader(), "job", "owner")
		if _, err := c.follower().BreakGrant(ctx, "job", g.Token+1); !errors.Is(err, lease.ErrLost) {
			t.Errorf("break another grant: %v, want %v", err, lease.ErrLost)
		}
		r, err := c.follower().BreakGrant(ctx, "job", g.Token)
		if err != nil || r.Owner != "owner" || r.Token != g.Token {
			t.Errorf("break: %+v, %v", r, err)
		}
		var lost *lease.LostError
		if _, err := c.follower().Renew(ctx, g, ttl); !errors.As(err, &lost) || lost.Reason != lease.ReasonBroken {
			t.Errorf("renew after the break: %v, want reason %q", err, lease.ReasonBroken)
		}
		if _, err := c.follower().Break(ctx, "job"); !errors.Is(err, lease.ErrNotFound) {
			t.Errorf("break what nobody has: %v, want %v", err, lease.ErrNotFound)
		}
	})
}

// Upstream issue 696: a transfer that is interrupted at the wrong moment leaves
// raft refusing every entry for ever. A node that comes to lead in that state
// cannot serve; it stops, so that another leads.
func TestNode_StopsWhenATransferIsStuck(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	inCluster(t, func(t *testing.T, c *testCluster) {
		n := c.follower()
		// It takes many attempts to bring it about, so raft's own flag is set.
		flag := reflect.ValueOf(n.replica).Elem().FieldByName("raft").Elem().FieldByName("leaderState").FieldByName("leadershipTransferInProgress")
		atomic.StoreInt32((*int32)(flag.Addr().UnsafePointer()), 1)
		c.eventually("it leads, and stops", func() bool {
			select {
			case <-n.Done():
				return true
			default:
				ctx, cancel := contextWithTimeout(time.Second)
				defer cancel()
				_, _ = c.leader().Transfer(ctx, n.ID())
				return false
			}
		})
		if err := n.Err(); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			t.Errorf("it stopped with %v, want what raft said", err)
		}
		delete(c.nodes, n.ID())
		acquire(t, c.leader(), "job", "owner")
	})
}
