package raftlease

import (
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/lease"
)

// refused opens a node that must not open, and checks what the error says.
func refused(t testing.TB, cfg Config, want ...any) {
	t.Helper()
	n, err := Open(cfg)
	if err == nil {
		n.Close()
		t.Fatalf("node %s opened, want an error with %q", cfg.ID, want)
	}
	says(t, err, want...)
}

// says checks the text of an error, and that it is no other kind than those in want.
func says(t testing.TB, err error, want ...any) {
	t.Helper()
	for _, w := range want {
		if text, ok := w.(string); ok && (err == nil || !strings.Contains(err.Error(), text)) {
			t.Errorf("error %v\nlacks %q", err, text)
		}
	}
	for _, kind := range []error{ErrRemoved, ErrDisk, ErrDirectory, ErrFounders, ErrVersion} {
		if got := errors.Is(err, kind); got != slices.Contains(want, any(kind)) {
			t.Errorf("error %v\nis %q: %t", err, kind, got)
		}
	}
}

// stopped waits until a node has stopped by itself, and checks why.
func stopped(t testing.TB, n *Node, want ...any) {
	t.Helper()
	select {
	case <-n.Done():
	case <-testContext(t).Done():
		t.Fatalf("node %s has not stopped; it waits: %s", n.ID(), n.members.Waiting())
	}
	says(t, n.Err(), want...)
	_, err := n.Acquire(testContext(t), "job", "owner", ttl)
	if says(t, err, want...); !errors.Is(err, lease.ErrClosed) {
		t.Errorf("acquire at a node that stopped: %v, want %v", err, lease.ErrClosed)
	}
}

func TestNode_FormsOnceAllFoundersAreThere(t *testing.T) {
	inMemory(t, abc, func(t *testing.T, c *testCluster) {
		a := c.start("a")
		c.start("b")
		c.eventually("a knows whom it waits for", func() bool { return strings.Contains(a.members.Waiting(), "waiting for "+c.peers["c"]) })
		if s := a.Status(); s.State != stateForming || s.Cluster != "" || !strings.Contains(s.Waiting, c.peers["c"]) {
			t.Errorf("status %+v", s)
		}
		ctx, cancel := contextWithTimeout(50 * time.Millisecond)
		defer cancel()
		if _, err := a.Acquire(ctx, "job", "owner", ttl); !errors.Is(err, lease.ErrUnavailable) || !strings.Contains(err.Error(), "waiting for "+c.peers["c"]) {
			t.Errorf("acquire before the cluster formed: %v", err)
		}
		c.start("c")
		c.ready()
		for _, n := range c.nodes {
			if got := n.Status(); got.Cluster != a.Status().Cluster || len(got.Members) != 3 {
				t.Errorf("node %s: %+v", n.ID(), got)
			}
		}
	})
}

// A founder that missed the forming finds its own disk in what the others say.
func TestNode_FounderComesLate(t *testing.T) {
	inMemory(t, abc, func(t *testing.T, c *testCluster) {
		for _, id := range []string{"a", "b", "c"} {
			c.start(id)
		}
		c.ready()
		// c's disk as it was before it entered the cluster. The others have forgotten by their own
		// restart what it may have told them since.
		for _, n := range c.nodes {
			c.close(n)
		}
		c.start("a")
		c.start("b")
		store, err := raftstore.Open(raftstore.Directory(filepath.Join(c.dir, "c")), raftstore.Options{Node: "c"})
		if err != nil {
			t.Fatal(err)
		}
		before := raftstore.Identity{Node: "c", Disk: store.Identity().Disk, Incarnation: 1}
		if err := errors.Join(store.Close(), os.RemoveAll(filepath.Join(c.dir, "c"))); err != nil {
			t.Fatal(err)
		}
		if store, err = raftstore.Open(raftstore.Directory(filepath.Join(c.dir, "c")), raftstore.Options{Node: "c"}); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(store.SetIdentity(before), store.Close()); err != nil {
			t.Fatal(err)
		}
		late := c.start("c")
		c.ready()
		c.eventually("the late founder has the log", func() bool { return late.Status().AppliedIndex > 0 })
	})
}

// A crash in the middle of a bootstrap, after the term and before the log.
func TestNode_FormingIsFinishedAfterACrash(t *testing.T) {
	dir := t.TempDir()
	store, err := raftstore.Open(raftstore.Directory(dir), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	id := store.Identity()
	id.Founders, id.Cluster = []string{id.Disk}, "x"
	if err := errors.Join(store.SetIdentity(id), store.Stable.SetUint64([]byte("CurrentTerm"), 1), store.Close()); err != nil {
		t.Fatal(err)
	}
	n, err := Open(Config{ID: "a", Dir: dir, Listen: "127.0.0.1:0", Cluster: Alone()})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	acquire(t, n, "job", "owner")
	eventually(t, "the new address is known", func() bool { return n.Status().Members[0].Address == n.Addr() })
}

// Case 29: an empty disk is another server, so a wiped one never votes again. The
// node joins by itself, and takes the place of its former disk.
func TestNode_WipedDiskIsAnotherServer(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		n := c.follower()
		old := n.store.Identity().Disk
		c.close(n)
		if err := os.RemoveAll(filepath.Join(c.dir, n.ID())); err != nil {
			t.Fatal(err)
		}
		again := c.start(n.ID())
		c.eventually("the new disk has the vote of the old one", func() bool {
			return len(c.leader().Status().Members) == 3 && isVoter(again, n.ID())
		})
		for _, s := range c.leader().members.Members() {
			if s.Disk == old {
				t.Errorf("the lost disk is still a member: %+v", s)
			}
		}
		acquire(t, again, "job", "owner")
	})
}

// Case 10: two nodes with one id are two servers, which nobody takes for one another.
func TestNode_TwoNodesWithOneID(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		cfg := c.config(c.follower().ID())
		cfg.Dir, cfg.Listen = t.TempDir(), c.addr("twin")
		twin, err := c.openAs(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer twin.Close()
		c.eventually("the twin is a member without a vote", func() bool {
			m := c.leader().members.Members()
			at := slices.IndexFunc(m, func(m membership.Member) bool { return m.Disk == twin.store.Identity().Disk })
			return len(m) == 4 && at >= 0 && !m[at].Voter
		})
		acquire(t, twin, "job", "owner")
	})
}

func isVoter(n *Node, id string) bool {
	return slices.ContainsFunc(n.Status().Members, func(m Member) bool { return m.ID == id && m.Voter })
}

// G8: what cannot work is said at once, with what to do.
func TestOpen_Refuses(t *testing.T) {
	valid := func(t testing.TB) Config {
		return Config{ID: "a", Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: Alone()}
	}

	t.Run("every bad field at once", func(t *testing.T) {
		refused(t, Config{ID: "a b", Listen: "nowhere", Cluster: Founders("x"), DiskTimeout: 1, Limits: lease.Limits{MinTTL: 5, MaxTTL: 1}},
			"ID", "Dir", "Listen", "Cluster", "DiskTimeout", "Limits")
	})
	t.Run("a port in use", func(t *testing.T) {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		cfg := valid(t)
		cfg.Listen = ln.Addr().String()
		refused(t, cfg, cfg.Listen, "address already in use", "listen on another")
	})
	t.Run("a directory in use", func(t *testing.T) {
		cfg := valid(t)
		n, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		refused(t, cfg, ErrDirectory, cfg.Dir, "in use by another process")
	})
	t.Run("no word about the cluster", func(t *testing.T) {
		cfg := valid(t)
		cfg.Cluster = Cluster{}
		refused(t, cfg, "Cluster", "Founders", "Alone")
	})
	t.Run("a directory that cannot be made", func(t *testing.T) {
		cfg := valid(t)
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg.Dir = filepath.Join(file, "dir")
		refused(t, cfg, ErrDisk, cfg.Dir, "not a directory")
	})
	t.Run("a file that is no database", func(t *testing.T) {
		cfg := valid(t)
		if err := os.WriteFile(filepath.Join(cfg.Dir, "raft.db"), []byte(strings.Repeat("no database ", 4096)), 0o600); err != nil {
			t.Fatal(err)
		}
		refused(t, cfg, ErrDisk, cfg.Dir, "raft.db")
	})
	t.Run("an address that others can reach", func(t *testing.T) {
		cfg := valid(t)
		cfg.Listen, cfg.Dir = "0.0.0.0:0", filepath.Join(cfg.Dir, "new")
		refused(t, cfg, "invalid argument: Listen", "Secret", "Insecure")
		if _, err := os.Stat(cfg.Dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("it has made its directory all the same: %v", err)
		}
	})
	t.Run("a founder twice", func(t *testing.T) {
		cfg := valid(t)
		cfg.Cluster = Founders("a:7400", "b:7400", "a:7400")
		refused(t, cfg, "Cluster", "a:7400", "each founder once")
	})
}

func TestNode_FoundersThatDoNotAgree(t *testing.T) {
	t.Run("lists that differ", func(t *testing.T) {
		c := prepare(t, "a", "b", "c")
		c.start("a")
		cfg := c.config("b")
		cfg.Cluster = Founders(c.peers["a"], c.peers["b"])
		refused(t, cfg, ErrFounders, "founders differ", `node "a"`, c.peers["c"])
	})
	t.Run("a copied directory", func(t *testing.T) {
		c := prepare(t, "a", "b")
		for _, id := range []string{"a", "b"} { // the same disk twice
			store, err := raftstore.Open(raftstore.Directory(filepath.Join(c.dir, id)), raftstore.Options{Node: id})
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(store.SetIdentity(raftstore.Identity{Node: id, Disk: "copied"}), store.Close()); err != nil {
				t.Fatal(err)
			}
		}
		c.start("a")
		refused(t, c.config("b"), ErrDirectory, c.peers["a"], "or on a copy")
	})
}

// Two clusters never mix, even when an address of one comes to belong to the
// other.
func TestNode_AnotherClusterAtAnAddress(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		n := c.follower()
		c.close(n)
		stranger, err := c.openAs(Config{ID: n.ID(), Dir: t.TempDir(), Listen: n.Addr(), Cluster: Alone()})
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close()
		if err := stranger.Ready(testContext(t)); err != nil {
			t.Fatal(err)
		}
		acquire(t, c.leader(), "job", "one")
		acquire(t, stranger, "job", "another") // it is a cluster of its own
		if got := len(stranger.Status().Members); got != 1 {
			t.Errorf("the other cluster has %d members, want 1", got)
		}
	})
}

// At a founder's address another service answers, when the cluster is to form. The founders
// wait for their own, and do not join that service.
func TestNode_FormsNotWithAnotherService(t *testing.T) {
	inMemory(t, abc, func(t *testing.T, c *testCluster) {
		stranger, err := c.openAs(Config{ID: "x", Dir: t.TempDir(), Listen: c.peers["c"], Cluster: Alone()})
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close()
		for _, id := range []string{"a", "b"} {
			n := c.start(id)
			c.eventually(id+" waits", func() bool { return strings.Contains(n.members.Waiting(), stranger.Status().Cluster) })
		}
		if err := stranger.Close(); err != nil {
			t.Fatal(err)
		}
		c.start("c")
		c.ready()
		if got := c.nodes["a"].Status().Cluster; got == stranger.Status().Cluster {
			t.Errorf("the founders are in cluster %s, which is another service's", got)
		}
	})
}

// Two of three disks were lost at once, and an operator replaces the last one, too, while the
// others run. That is a first start.
func TestNode_FormsAnewWhenAllDisksWereLostOneByOne(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		old := c.nodes["a"].Status().Cluster
		replace := func(ids ...string) {
			for _, id := range ids {
				c.close(c.nodes[id])
			}
			for _, id := range ids {
				if err := os.RemoveAll(filepath.Join(c.dir, id)); err != nil {
					t.Fatal(err)
				}
				c.start(id)
			}
		}
		replace("a", "b")
		for _, id := range []string{"a", "b"} {
			c.eventually(id+" waits for the old cluster", func() bool { return c.nodes[id].Status().Cluster == old })
		}
		replace("c")
		c.eventually("another cluster serves", func() bool {
			for id, n := range maps.Clone(c.nodes) {
				select {
				case <-n.Done(): // the process ends, and is started again
					c.start(id)
				default:
				}
			}
			ctx, cancel := contextWithTimeout(100 * time.Millisecond)
			defer cancel()
			return c.nodes["a"].Ready(ctx) == nil && c.nodes["b"].Ready(ctx) == nil && c.nodes["c"].Ready(ctx) == nil
		})
		if now := c.nodes["a"].Status().Cluster; now == old {
			t.Errorf("cluster %s goes on, whose disks are lost", now)
		}
	})
}

// Two names in the list lead to one node. Nobody forms a cluster in which it votes twice, and
// it forms when the list is right.
func TestNode_OneFounderTwice(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	c := prepare(t, "a", "b")
	right := c.founders()
	_, port, _ := net.SplitHostPort(right.Founders()[1]) // the first one forms the cluster
	wrong := Founders(append(right.Founders(), "localhost:"+port)...)
	for id := range c.peers {
		cfg := c.config(id)
		cfg.Cluster = wrong
		n, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[id] = n
	}
	c.eventually("the first founder says what is wrong", func() bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(c.nodes)), func(n *Node) bool { return strings.Contains(n.members.Waiting(), "both lead to") })
	})
	for _, n := range maps.Clone(c.nodes) {
		c.close(n)
	}
	c.start("a")
	c.start("b")
	c.ready()
}

func TestNode_FirstConfigurationIsTheSameEverywhere(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		first := map[string]string{}
		for id, n := range c.nodes {
			var l raft.Log
			if err := n.store.Logs.GetLog(1, &l); err != nil {
				t.Fatal(err)
			}
			first[id] = string(l.Data)
		}
		if first["a"] != first["b"] || first["a"] != first["c"] {
			t.Errorf("the first entries differ: %q", first)
		}
	})
}

// G1: the address of a member comes to belong to another cluster. A client stays
// with its own.
func TestClient_StaysWithItsCluster(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		down := c.follower()
		cl := c.client(client.Config{Addrs: []string{down.Addr(), c.leader().Addr()}}) // it asks the first one as long as that answers
		ctx := testContext(t)
		if _, err := cl.Acquire(ctx, "job", "one", time.Hour); err != nil {
			t.Fatal(err)
		}
		c.close(down)
		stranger, err := c.openAs(Config{ID: "x", Dir: t.TempDir(), Listen: down.Addr(), Cluster: Alone()})
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close()
		if _, err := cl.Acquire(ctx, "job", "another", ttl); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("acquire what another has: %v, want %v", err, lease.ErrHeld)
		}
		if n := stranger.Status().Leases; n != 0 {
			t.Errorf("the other cluster has granted %d leases", n)
		}
		if s, err := cl.Status(ctx, down.Addr()); err != nil || s.ID != "x" {
			t.Errorf("status of anybody: %+v, %v", s, err)
		}
	})
}
