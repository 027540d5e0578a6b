package node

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

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/nodetest"
	"github.com/raftlease/raftlease/transport/memnet"
)

// inThisYear makes the time of day in a bubble one at which there are clusters.
func inThisYear() { time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) }

// loseAll ends all nodes without a word, and removes their disks but those of kept.
func loseAll(c *nodetest.Cluster, network *memnet.Network, kept ...string) {
	c.T.Helper()
	for id := range c.Peers {
		if n := c.Nodes[id]; n != nil {
			c.Lose(network, n)
		}
		if len(kept) == 0 || kept[0] != id {
			if err := os.RemoveAll(filepath.Join(c.Dir, id)); err != nil {
				c.T.Fatal(err)
			}
		}
	}
}

// put keeps data with a lease.
func put(t testing.TB, n *raftlease.Node, g lease.Grant, data string) {
	t.Helper()
	if err := n.Put(nodetest.Context(t), g, []byte(data)); err != nil {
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
		c := nodetest.OpenOn(t, network, "a", "b", "c")
		g := nodetest.Acquire(t, c.Leader(), "kept", "owner")
		put(t, c.Leader(), g, "as it was")
		var file bytes.Buffer
		if err := c.Follower().SaveSnapshot(nodetest.Context(t), &file); err != nil {
			t.Fatal(err)
		}
		put(t, c.Leader(), g, "later")
		last, err := c.Leader().Acquire(nodetest.Context(t), "job", "one", 2*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		index := c.Leader().Status().AppliedIndex
		loseAll(c, network)

		info, err := raftlease.RestoreSnapshot(filepath.Join(c.Dir, "b"), &file, 2*time.Minute)
		if err != nil || info.WithData != 1 || info.Leases != 1 {
			t.Fatalf("restored %+v, %v", info, err)
		}
		for _, id := range []string{"a", "b", "c"} {
			c.StartOn(network, id)
		}
		ctx, cancel := nodetest.WithTimeout(5 * time.Minute)
		defer cancel()
		next, err := c.Nodes["c"].AcquireWait(ctx, "job", "another", nodetest.TTL)
		if err != nil {
			t.Fatal(err)
		}
		if last.Check() == nil {
			t.Error("G3: two holders believe in their grants")
		}
		if next.Token <= last.Token {
			t.Errorf("G2: token %d after %d", next.Token, last.Token)
		}
		if _, err := c.Leader().Renew(ctx, g, nodetest.TTL); !errors.Is(err, lease.ErrLost) {
			t.Errorf("renew a grant of the last cluster: %v, want %v", err, lease.ErrLost)
		}
		if r, err := c.Leader().Get(ctx, "kept"); err != nil || string(r.Data) != "as it was" || r.Held() {
			t.Errorf("got %+v, %v", r, err)
		}
		synced := errors.New("synced")
		err = c.Nodes["c"].Watch(ctx, "", index, func(e lease.Event) error {
			if e.Kind == lease.EventSynced {
				return synced
			}
			return nil
		})
		if err != synced {
			t.Errorf("a watch that goes on from the last cluster: %v, want the present state", err)
		}
		c.Ready()
		for id, n := range c.Nodes {
			if s := n.Status(); len(s.Members) != 3 {
				t.Errorf("node %s: members %+v", id, s.Members)
			}
		}
		c.CloseAll()
	})
}

// G1, G2, G5: two of three disks are lost, and the third one begins a new cluster. Then the
// others come back with what they had: a majority of the last cluster. They do not go on with
// that one, but join.
func TestRecover_FormerMembersComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inThisYear()
		network := memnet.New()
		c := nodetest.OpenOn(t, network, "a", "b", "c")
		lead := c.Leader()
		g := nodetest.Acquire(t, lead, "kept", "owner")
		put(t, lead, g, "data")
		c.Ready()
		old := lead.Status().Cluster
		for _, n := range c.Nodes {
			c.Lose(network, n)
		}
		info, err := raftlease.Recover(filepath.Join(c.Dir, "a"), nodetest.TTL)
		if err != nil || info.Node != "a" || info.WithData != 1 || len(info.Others) != 2 {
			t.Fatalf("recovered %+v, %v", info, err)
		}
		a := c.StartOn(network, "a")
		c.Eventually("the new cluster has begun", func() bool { return formed(a) })
		b := c.StartOn(network, "b")
		if s := b.Status(); s.Cluster == old {
			t.Errorf("the last cluster goes on: %+v", s)
		}
		c.StartOn(network, "c")
		c.Ready()
		for id, n := range c.Nodes {
			if s := n.Status(); s.Cluster == old || s.Cluster != a.Status().Cluster || len(s.Members) != 3 {
				t.Errorf("node %s: %+v", id, s)
			}
		}
		if r, err := b.Get(nodetest.Context(t), "kept"); err != nil || string(r.Data) != "data" {
			t.Errorf("got %+v, %v", r, err)
		}
		if next := nodetest.Acquire(t, b, "kept", "another"); next.Token <= g.Token {
			t.Errorf("G2: token %d after %d", next.Token, g.Token)
		}
		c.CloseAll()
	})
}

// restartEnded starts the nodes again that have ended by themselves, as a supervisor does,
// until all are members of one cluster.
func restartEnded(c *nodetest.Cluster, network *memnet.Network) {
	c.T.Helper()
	c.Eventually("all are members of one cluster", func() bool {
		clusters := map[string]bool{}
		for id, n := range maps.Clone(c.Nodes) {
			select {
			case <-n.Done():
				c.StartOn(network, id)
			default:
			}
			s := c.Nodes[id].Status()
			clusters[s.Cluster] = true
			if s.Leader == "" || len(s.Members) != len(c.Peers) {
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
		c := nodetest.OpenOn(t, network, "a", "b", "c")
		for _, n := range c.Nodes {
			c.Lose(network, n)
		}
		if _, err := raftlease.Recover(filepath.Join(c.Dir, "a"), nodetest.TTL); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(filepath.Join(c.Dir, "b")); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"b", "c", "a"} {
			c.StartOn(network, id)
		}
		restartEnded(c, network)
		c.CloseAll()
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
		c := nodetest.OpenOn(t, network, "a", "b", "c")
		old := c.Leader().Status().Cluster
		for _, n := range c.Nodes {
			c.Lose(network, n)
		}
		if _, err := raftlease.Recover(filepath.Join(c.Dir, "a"), nodetest.TTL); err != nil {
			t.Fatal(err)
		}
		for _, id := range order {
			c.StartOn(network, string(id))
		}
		time.Sleep(time.Minute)
		if s := c.Nodes["a"].Status(); s.State != "waiting" || !strings.Contains(s.Waiting, "is still in cluster "+old) {
			t.Errorf("a is %+v", s)
		}
		if got := nodetest.Acquire(t, c.Nodes["b"], "job", "owner"); got.Check() != nil || c.Nodes["b"].Status().Cluster != old {
			t.Errorf("the last cluster does not go on: %+v", c.Nodes["b"].Status())
		}
		c.CloseAll()
	})
}

// G1, G2: somebody declares a cluster for lost that only could not be reached. Its members
// give it up when they hear of the other one, before that grants anything.
func TestRecover_WhileTheOthersServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inThisYear()
		network := memnet.New()
		c := nodetest.OpenOn(t, network, "a", "b", "c")
		c.Close(c.Nodes["a"])
		if _, err := raftlease.Recover(filepath.Join(c.Dir, "a"), nodetest.TTL); err != nil {
			t.Fatal(err)
		}
		g, err := c.Leader().Acquire(nodetest.Context(t), "job", "one", nodetest.TTL)
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"b", "c"} {
			network.SetLink("a", id, memnet.Link{Cut: true})
			network.SetLink(id, "a", memnet.Link{Cut: true})
		}
		a := c.StartOn(network, "a")
		c.Eventually("the new cluster has begun", func() bool { return formed(a) })
		for _, id := range []string{"b", "c"} {
			network.SetLink("a", id, memnet.Link{})
			network.SetLink(id, "a", memnet.Link{})
		}
		for _, id := range []string{"b", "c"} {
			n := c.Nodes[id]
			<-n.Done()
			if !errors.Is(n.Err(), raftlease.ErrRemoved) {
				t.Errorf("node %s ends with %v, want %v", id, n.Err(), raftlease.ErrRemoved)
			}
		}
		// Only now: an empty disk may join the last cluster while that has a leader, and end again.
		c.StartOn(network, "b")
		c.StartOn(network, "c")
		next, err := a.AcquireWait(nodetest.Context(t), "job", "another", nodetest.TTL)
		if err != nil {
			t.Fatal(err)
		}
		if g.Check() == nil || next.Token <= g.Token {
			t.Errorf("granted token %d after %d, which is believed: %t", next.Token, g.Token, g.Check() == nil)
		}
		c.Ready()
		c.CloseAll()
	})
}

// G1, G2: with a record a backup begins the next generation, and only when the last cluster
// is over.
func TestSnapshot_BeginsTheNextGeneration(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
		g := nodetest.Acquire(t, s.Leader(), "kept", "owner")
		put(t, s.Leader(), g, "data")
		var file bytes.Buffer
		if err := s.Leader().SaveSnapshot(nodetest.Context(t), &file); err != nil {
			t.Fatal(err)
		}
		last, err := s.Leader().Acquire(nodetest.Context(t), "job", "one", 2*time.Minute) // the record has that ttl
		if err != nil {
			t.Fatal(err)
		}
		if _, err := raftlease.RestoreSnapshot(filepath.Join(s.Dir, "next"), &file, nodetest.TTL); err != nil {
			t.Fatal(err)
		}
		next := s.Begin("next")
		time.Sleep(time.Minute)
		if w := next.Status().Waiting; !strings.Contains(w, "when the previous one is lost") {
			t.Errorf("the last cluster is there, and the next one waits for %q", w)
		}
		for _, id := range []string{"a", "b", "c"} {
			s.Lose(id)
		}
		ctx, cancel := nodetest.WithTimeout(5 * time.Minute)
		defer cancel()
		now, err := next.AcquireWait(ctx, "job", "another", nodetest.TTL)
		if err != nil {
			t.Fatal(err)
		}
		if last.Check() == nil || now.Token <= last.Token {
			t.Errorf("granted token %d after %d, which is believed: %t", now.Token, last.Token, last.Check() == nil)
		}
		if r, err := next.Get(ctx, "kept"); err != nil || string(r.Data) != "data" {
			t.Errorf("got %+v, %v", r, err)
		}
		s.Begin("other")
		s.Begin("third")
		s.Ready()
		s.Votes(3)
	})
}

// G8: whatever is not a whole backup is refused, and nothing is written.
func TestRestoreSnapshot_Refuses(t *testing.T) {
	n, err := raftlease.Open(raftlease.Config{Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: raftlease.Alone(), Logger: nodetest.Logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	put(t, n, nodetest.Acquire(t, n, "job", "owner"), "data")
	var file bytes.Buffer
	if err := n.SaveSnapshot(nodetest.Context(t), &file); err != nil {
		t.Fatal(err)
	}
	whole := file.Bytes()
	dir := filepath.Join(t.TempDir(), "node")
	refuses := func(what string, b []byte, text string) {
		t.Helper()
		_, err := raftlease.RestoreSnapshot(dir, bytes.NewReader(b), nodetest.TTL)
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
	refuses("nothing", nil, "not a raftlease backup file")
	refuses("something else", []byte("PK\x03\x04 is a zip file"), "not a raftlease backup file")
	refuses("one of a later version", newer, "use the version that wrote it")
	refuses("half of one", whole[:len(whole)/2], "truncated")
	refuses("two", append(bytes.Clone(whole), whole...), "trailing bytes")

	if _, err := raftlease.RestoreSnapshot(dir, bytes.NewReader(whole), 0); !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("restore without a wait: %v, want %v", err, lease.ErrInvalid)
	}
	if _, err := raftlease.RestoreSnapshot(nodetest.Config(n).Dir, bytes.NewReader(whole), nodetest.TTL); !errors.Is(err, raftlease.ErrDirectory) {
		t.Errorf("restore over a node that runs: %v, want %v", err, raftlease.ErrDirectory)
	}
	if _, err := raftlease.Recover(dir, nodetest.TTL); !errors.Is(err, raftlease.ErrDirectory) {
		t.Errorf("recover what is not there: %v, want %v", err, raftlease.ErrDirectory)
	}
	for _, want := range []error{nil, raftlease.ErrDirectory} {
		if _, err := raftlease.RestoreSnapshot(dir, bytes.NewReader(whole), nodetest.TTL); !errors.Is(err, want) {
			t.Errorf("restore into one directory again: %v, want %v", err, want)
		}
	}
}

// G1: a wait below the ttl of a known lease is refused. Only a second step shortens the pause.
func TestRecover_WaitCoversKnownLeases(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		inThisYear()
		n := c.Start("a")
		var file bytes.Buffer
		g, err := n.Acquire(nodetest.Context(t), "job", "one", time.Hour)
		put(t, n, g, "data")
		if err := errors.Join(err, n.SaveSnapshot(nodetest.Context(t), &file)); err != nil {
			t.Fatal(err)
		}
		c.Close(n)
		time.Sleep(time.Second)
		if _, err := raftlease.RestoreSnapshot(t.TempDir(), &file, time.Minute); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("restore: %v, want %v", err, lease.ErrInvalid)
		}
		if _, err := raftlease.Recover(nodetest.Config(n).Dir, time.Minute); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("recover: %v, want %v", err, lease.ErrInvalid)
		}
		time.Sleep(time.Hour)
		for _, wait := range []time.Duration{time.Hour, time.Second} {
			if _, err := raftlease.Recover(nodetest.Config(n).Dir, wait); err != nil {
				t.Fatal(err)
			}
		}
		hasRecords(t, c.Start("a"), "job//data")
	})
}

// formed reports whether n has its part in a cluster.
func formed(n *raftlease.Node) bool { return nodetest.Parts(n).Replica != nil }
