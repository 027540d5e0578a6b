package raftlease

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/replica"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/memnet"
)

// inThisYear makes the time of day in a bubble one at which there are clusters.
func inThisYear() { time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) }

// loseAll ends all nodes without a word, and removes their disks but those of kept.
func (c *testCluster) loseAll(network *memnet.Network, kept ...string) {
	c.t.Helper()
	for id := range c.peers {
		if n := c.nodes[id]; n != nil {
			c.lose(network, n)
		}
		if len(kept) == 0 || kept[0] != id {
			if err := os.RemoveAll(filepath.Join(c.dir, id)); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}

// put keeps data with a lease.
func put(t testing.TB, n *Node, g lease.Grant, data string) {
	t.Helper()
	if err := n.Put(testContext(t), g, []byte(data)); err != nil {
		t.Fatal(err)
	}
}

// G1, G2, G3: all disks are lost, and a new cluster begins with a backup. It has the data,
// nothing is granted while a grant of the last one may be believed, and tokens rise.
func TestSnapshot_BeginsANewCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	synctest.Test(t, func(t *testing.T) {
		inThisYear()
		network := memnet.New()
		c := openOn(t, network, "a", "b", "c")
		g := acquire(t, c.leader(), "kept", "owner")
		put(t, c.leader(), g, "as it was")
		var file bytes.Buffer
		if err := c.follower().SaveSnapshot(testContext(t), &file); err != nil {
			t.Fatal(err)
		}
		put(t, c.leader(), g, "later")
		last, err := c.leader().Acquire(testContext(t), "job", "one", 2*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		index := c.leader().Status().AppliedIndex
		c.loseAll(network)

		info, err := RestoreSnapshot(filepath.Join(c.dir, "b"), &file, 2*time.Minute)
		if err != nil || info.WithData != 1 || info.Leases != 1 {
			t.Fatalf("restored %+v, %v", info, err)
		}
		for _, id := range []string{"a", "b", "c"} {
			c.startOn(network, id)
		}
		ctx, cancel := contextWithTimeout(5 * time.Minute)
		defer cancel()
		next, err := c.nodes["c"].AcquireWait(ctx, "job", "another", ttl)
		if err != nil {
			t.Fatal(err)
		}
		if last.Check() == nil {
			t.Error("G3: two holders believe in their grants")
		}
		if next.Token <= last.Token {
			t.Errorf("G2: token %d after %d", next.Token, last.Token)
		}
		if _, err := c.leader().Renew(ctx, g, ttl); !errors.Is(err, lease.ErrLost) {
			t.Errorf("renew a grant of the last cluster: %v, want %v", err, lease.ErrLost)
		}
		if r, err := c.leader().Get(ctx, "kept"); err != nil || string(r.Data) != "as it was" || r.Held() {
			t.Errorf("got %+v, %v", r, err)
		}
		synced := errors.New("synced")
		err = c.nodes["c"].Watch(ctx, "", index, func(e lease.Event) error {
			if e.Kind == lease.EventSynced {
				return synced
			}
			return nil
		})
		if err != synced {
			t.Errorf("a watch that goes on from the last cluster: %v, want the present state", err)
		}
		c.ready()
		for id, n := range c.nodes {
			if s := n.Status(); len(s.Members) != 3 {
				t.Errorf("node %s: members %+v", id, s.Members)
			}
		}
		c.closeAll()
	})
}

// G1, G2, G5: two of three disks are lost, and the third one begins a new cluster. Then the
// others come back with what they had: a majority of the last cluster. They do not go on with
// that one, but join.
func TestRecover_FormerMembersComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inThisYear()
		network := memnet.New()
		c := openOn(t, network, "a", "b", "c")
		lead := c.leader()
		g := acquire(t, lead, "kept", "owner")
		put(t, lead, g, "data")
		c.ready()
		old := lead.Status().Cluster
		for _, n := range c.nodes {
			c.lose(network, n)
		}
		info, err := Recover(filepath.Join(c.dir, "a"), ttl)
		if err != nil || info.Node != "a" || info.WithData != 1 || len(info.Others) != 2 {
			t.Fatalf("recovered %+v, %v", info, err)
		}
		a := c.startOn(network, "a")
		c.eventually("the new cluster has begun", func() bool { return formed(a) })
		b := c.startOn(network, "b")
		if s := b.Status(); s.Cluster == old {
			t.Errorf("the last cluster goes on: %+v", s)
		}
		c.startOn(network, "c")
		c.ready()
		for id, n := range c.nodes {
			if s := n.Status(); s.Cluster == old || s.Cluster != a.Status().Cluster || len(s.Members) != 3 {
				t.Errorf("node %s: %+v", id, s)
			}
		}
		if r, err := b.Get(testContext(t), "kept"); err != nil || string(r.Data) != "data" {
			t.Errorf("got %+v, %v", r, err)
		}
		if next := acquire(t, b, "kept", "another"); next.Token <= g.Token {
			t.Errorf("G2: token %d after %d", next.Token, g.Token)
		}
		c.closeAll()
	})
}

// restartEnded starts the nodes again that have ended by themselves, as a supervisor does,
// until all are members of one cluster.
func (c *testCluster) restartEnded(network *memnet.Network) {
	c.t.Helper()
	c.eventually("all are members of one cluster", func() bool {
		clusters := map[string]bool{}
		for id, n := range maps.Clone(c.nodes) {
			select {
			case <-n.Done():
				c.startOn(network, id)
			default:
			}
			s := c.nodes[id].Status()
			clusters[s.Cluster] = true
			if s.Leader == "" || len(s.Members) != len(c.peers) {
				return false
			}
		}
		return len(clusters) == 1
	})
}

// After a recovery all nodes start at once: one has its old directory, one an empty one.
func TestRecover_AllStartAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inThisYear()
		network := memnet.New()
		c := openOn(t, network, "a", "b", "c")
		for _, n := range c.nodes {
			c.lose(network, n)
		}
		if _, err := Recover(filepath.Join(c.dir, "a"), ttl); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(filepath.Join(c.dir, "b")); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"b", "c", "a"} {
			c.startOn(network, id)
		}
		c.restartEnded(network)
		c.closeAll()
	})
}

// G1: a majority of the last cluster is back before the new one has begun, or at the same
// time. It goes on, and the node that was to begin another one waits, and says for what.
func TestRecover_MajorityIsBack(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, order := range []string{"bca", "abc"} {
		t.Run("started in the order "+order, func(t *testing.T) { majorityIsBack(t, order) })
	}
}

func majorityIsBack(t *testing.T, order string) {
	synctest.Test(t, func(t *testing.T) {
		inThisYear()
		network := memnet.New()
		c := openOn(t, network, "a", "b", "c")
		old := c.leader().Status().Cluster
		for _, n := range c.nodes {
			c.lose(network, n)
		}
		if _, err := Recover(filepath.Join(c.dir, "a"), ttl); err != nil {
			t.Fatal(err)
		}
		for _, id := range order {
			c.startOn(network, string(id))
		}
		time.Sleep(time.Minute)
		if s := c.nodes["a"].Status(); s.State != stateWaiting || !strings.Contains(s.Waiting, "is in cluster "+old) {
			t.Errorf("a is %+v", s)
		}
		if got := acquire(t, c.nodes["b"], "job", "owner"); got.Check() != nil || c.nodes["b"].Status().Cluster != old {
			t.Errorf("the last cluster does not go on: %+v", c.nodes["b"].Status())
		}
		c.closeAll()
	})
}

// G1, G2: somebody declares a cluster for lost that only could not be reached. Its members
// give it up when they hear of the other one, before that grants anything.
func TestRecover_WhileTheOthersServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inThisYear()
		network := memnet.New()
		c := openOn(t, network, "a", "b", "c")
		c.close(c.nodes["a"])
		if _, err := Recover(filepath.Join(c.dir, "a"), ttl); err != nil {
			t.Fatal(err)
		}
		g, err := c.leader().Acquire(testContext(t), "job", "one", ttl)
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"b", "c"} {
			network.SetLink("a", id, memnet.Link{Cut: true})
			network.SetLink(id, "a", memnet.Link{Cut: true})
		}
		a := c.startOn(network, "a")
		c.eventually("the new cluster has begun", func() bool { return formed(a) })
		for _, id := range []string{"b", "c"} {
			network.SetLink("a", id, memnet.Link{})
			network.SetLink(id, "a", memnet.Link{})
		}
		for _, id := range []string{"b", "c"} {
			n := c.nodes[id]
			<-n.Done()
			if !errors.Is(n.Err(), ErrRemoved) {
				t.Errorf("node %s ends with %v, want %v", id, n.Err(), ErrRemoved)
			}
		}
		// Only now: an empty disk may join the last cluster while that has a leader, and end again.
		c.startOn(network, "b")
		c.startOn(network, "c")
		next, err := a.AcquireWait(testContext(t), "job", "another", ttl)
		if err != nil {
			t.Fatal(err)
		}
		if g.Check() == nil || next.Token <= g.Token {
			t.Errorf("granted token %d after %d, which is believed: %t", next.Token, g.Token, g.Check() == nil)
		}
		c.ready()
		c.closeAll()
	})
}

// G1, G2: with a record a backup begins the next generation, and only when the last cluster
// is over.
func TestSnapshot_BeginsTheNextGeneration(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		g := acquire(t, s.leader(), "kept", "owner")
		put(t, s.leader(), g, "data")
		var file bytes.Buffer
		if err := s.leader().SaveSnapshot(testContext(t), &file); err != nil {
			t.Fatal(err)
		}
		last, err := s.leader().Acquire(testContext(t), "job", "one", 2*time.Minute) // the record has that ttl
		if err != nil {
			t.Fatal(err)
		}
		if _, err := RestoreSnapshot(filepath.Join(s.dir, "next"), &file, ttl); err != nil {
			t.Fatal(err)
		}
		next := s.begin("next")
		time.Sleep(time.Minute)
		if w := next.Status().Waiting; !strings.Contains(w, "when the previous one is lost") {
			t.Errorf("the last cluster is there, and the next one waits for %q", w)
		}
		for _, id := range []string{"a", "b", "c"} {
			s.lose(id)
		}
		ctx, cancel := contextWithTimeout(5 * time.Minute)
		defer cancel()
		now, err := next.AcquireWait(ctx, "job", "another", ttl)
		if err != nil {
			t.Fatal(err)
		}
		if last.Check() == nil || now.Token <= last.Token {
			t.Errorf("granted token %d after %d, which is believed: %t", now.Token, last.Token, last.Check() == nil)
		}
		if r, err := next.Get(ctx, "kept"); err != nil || string(r.Data) != "data" {
			t.Errorf("got %+v, %v", r, err)
		}
		s.begin("other")
		s.begin("third")
		s.ready()
		s.votes(3)
	})
}

// G8: whatever is not a whole backup is refused, and nothing is written.
func TestRestoreSnapshot_Refuses(t *testing.T) {
	n, err := Open(Config{Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: Alone(), Logger: testLogger(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	put(t, n, acquire(t, n, "job", "owner"), "data")
	var file bytes.Buffer
	if err := n.SaveSnapshot(testContext(t), &file); err != nil {
		t.Fatal(err)
	}
	whole := file.Bytes()
	dir := filepath.Join(t.TempDir(), "node")
	refuses := func(what string, b []byte, text string) {
		t.Helper()
		_, err := RestoreSnapshot(dir, bytes.NewReader(b), ttl)
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("restore %s: %v, want an error with %q", what, err, text)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Fatalf("restore %s: there is a data directory", what)
		}
	}
	for i := range whole {
		refuses("what is cut off", whole[:i], "")
		b := bytes.Clone(whole)
		b[i] ^= 0x10
		refuses("what is damaged", b, "")
	}
	newer := bytes.Clone(whole)
	newer[8]++
	refuses("nothing", nil, "no backup of raftlease")
	refuses("something else", []byte("PK\x03\x04 is a zip file"), "no backup of raftlease")
	refuses("one of a later version", newer, "use the version that wrote it")
	refuses("half of one", whole[:len(whole)/2], "cut off")
	refuses("two", append(bytes.Clone(whole), whole...), "there are more bytes")

	if _, err := RestoreSnapshot(dir, bytes.NewReader(whole), 0); !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("restore without a wait: %v, want %v", err, lease.ErrInvalid)
	}
	if _, err := RestoreSnapshot(n.cfg.Dir, bytes.NewReader(whole), ttl); !errors.Is(err, ErrDirectory) {
		t.Errorf("restore over a node that runs: %v, want %v", err, ErrDirectory)
	}
	if _, err := Recover(dir, ttl); !errors.Is(err, ErrDirectory) {
		t.Errorf("recover what is not there: %v, want %v", err, ErrDirectory)
	}
	for _, want := range []error{nil, ErrDirectory} {
		if _, err := RestoreSnapshot(dir, bytes.NewReader(whole), ttl); !errors.Is(err, want) {
			t.Errorf("restore into one directory again: %v, want %v", err, want)
		}
	}
}

// G1: a wait below the ttl of a known lease is refused. Only a second step shortens the pause.
func TestRecover_WaitCoversKnownLeases(t *testing.T) {
	inMemory(t, abc[:1], func(t *testing.T, c *testCluster) {
		inThisYear()
		n := c.start("a")
		var file bytes.Buffer
		g, err := n.Acquire(testContext(t), "job", "one", time.Hour)
		put(t, n, g, "data")
		if err := errors.Join(err, n.SaveSnapshot(testContext(t), &file)); err != nil {
			t.Fatal(err)
		}
		c.close(n)
		time.Sleep(time.Second)
		if _, err := RestoreSnapshot(t.TempDir(), &file, time.Minute); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("restore: %v, want %v", err, lease.ErrInvalid)
		}
		if _, err := Recover(n.cfg.Dir, time.Minute); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("recover: %v, want %v", err, lease.ErrInvalid)
		}
		time.Sleep(time.Hour)
		for _, wait := range []time.Duration{time.Hour, time.Second} {
			if _, err := Recover(n.cfg.Dir, wait); err != nil {
				t.Fatal(err)
			}
		}
		hasRecords(t, c.start("a"), "job//data")
	})
}

// formed reports whether n has its part in a cluster.
func formed(n *Node) (yes bool) {
	n.onceFormed(func(*replica.Replica) { yes = true })
	return yes
}
