package raftlease

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/memnet"
)

// replicas is a service whose replicas come and go, each with the same configuration and
// a disk that goes with it.
type replicas struct {
	*testCluster
	memory  *clustertest.Memory
	network *memnet.Network
	places  map[string]*clustertest.Place
	loads   atomic.Int64 // of the record, by all

	mu      sync.Mutex
	written cluster.Record // the last that a node wrote
}

// watched is a registry that sees how nodes use the record.
type watched struct {
	cluster.Registry
	s *replicas
}

func (w watched) Load(ctx context.Context) (cluster.Record, error) {
	w.s.loads.Add(1)
	return w.Registry.Load(ctx)
}

// Swap implements cluster.Registry. G1: the voters of a cluster never change from one record
// to the next, but by one that has them before and after the change. Else a replica with an
// empty disk could take those for all who can elect a leader who are not.
func (w watched) Swap(ctx context.Context, from, to cluster.Record) error {
	err := w.Registry.Swap(ctx, from, to)
	if err != nil {
		return err
	}
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	ours := from.Equal(w.s.written) && from.Cluster == to.Cluster // nobody else has changed it
	if ours && len(from.Voters) == 1 && len(to.Voters) == 1 && !slices.EqualFunc(from.Voters[0], to.Voters[0], sameServer) {
		w.s.t.Errorf("the record goes from voters %v to %v at once", from.Voters, to.Voters)
	}
	w.s.written = to
	return nil
}

// sameServer leaves out the place, which may become known later.
func sameServer(a, b cluster.Voter) bool { return a.Server == b.Server }

// inReplicas calls f in a bubble with virtual time, and closes all nodes.
func inReplicas(t *testing.T, f func(t *testing.T, s *replicas)) {
	synctest.Test(t, func(t *testing.T) {
		s := &replicas{
			testCluster: &testCluster{t: t, dir: t.TempDir(), nodes: map[string]*Node{}},
			memory:      clustertest.NewMemory(1), network: memnet.New(), places: map[string]*clustertest.Place{},
		}
		f(t, s)
		for _, n := range s.nodes {
			if err := n.Close(); err != nil {
				t.Errorf("close node %s: %v", n.ID(), err)
			}
		}
	})
}

// begin starts a replica, at a new place if it is new, else with the disk that it had.
func (s *replicas) begin(id string) *Node {
	s.t.Helper()
	if s.places[id] == nil {
		s.places[id] = s.memory.Start(id)
	}
	n, err := s.openAt(id, id, cluster.Recorded(watched{s.places[id], s}))
	if err != nil {
		s.t.Fatal(err)
	}
	s.nodes[id] = n
	return n
}

// openAt opens the node of a replica that has this address now.
func (s *replicas) openAt(id, address string, in Cluster) (*Node, error) {
	on := host.Machine(filepath.Join(s.dir, id))
	on.Network, on.Holder, on.SnapshotEvery = s.network.Host(address), virtual{}, 16
	return OpenOn(Config{ID: id, Dir: id, Listen: address + ":7400", Cluster: in, Logger: cmp.Or[Logger](s.log, testLogger(s.t))}, on)
}

// retire stops a replica that does not come back.
func (s *replicas) retire(id string) {
	s.t.Helper()
	s.places[id].SetLeaving(true)
	s.close(s.nodes[id])
	s.places[id].End()
}

// lose ends a replica and its disk without a word.
func (s *replicas) lose(id string) {
	n := s.nodes[id]
	delete(s.nodes, id)
	s.network.Crash(id)
	n.Close()
	s.places[id].End()
}

// votes waits until so many servers have votes, and all of them run.
func (s *replicas) votes(n int) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("%d voters, which run", n), func() bool {
		count := 0
		for _, m := range s.leader().Status().Members {
			if m.Voter {
				if s.nodes[m.ID] == nil {
					return false
				}
				count++
			}
		}
		return count == n
	})
}

// G1: replicas that start at the same time, with the same configuration, are one cluster.
func TestRegistry_FirstStart(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c", "d"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		id := s.nodes["a"].Status().Cluster
		for _, n := range s.nodes {
			if got := n.Status().Cluster; got != id {
				t.Errorf("node %s is in cluster %q, node a in %q", n.ID(), got, id)
			}
		}
		if r := s.memory.Record(); r.Cluster != id || r.Generation != 1 || len(r.Voters) != 1 || len(r.Voters[0]) != 3 {
			t.Errorf("record %+v", r)
		}
	})
}

// G2, G5: every replica is replaced by a new one with an empty disk, as a rolling update
// without volumes does, and no lease is lost.
func TestRegistry_RollingUpdateWithoutVolumes(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " replicas"), func(t *testing.T) {
			inReplicas(t, func(t *testing.T, s *replicas) {
				for i := range n {
					s.begin(fmt.Sprint("old", i))
				}
				s.ready()
				s.votes(n)
				g := acquire(t, s.leader(), "held", "somebody")
				for i := range n {
					if err := s.begin(fmt.Sprint("new", i)).Ready(testContext(t)); err != nil {
						t.Fatal(err)
					}
					s.retire(fmt.Sprint("old", i))
				}
				s.votes(n)
				next, err := s.leader().Renew(testContext(t), g, ttl)
				if err != nil || next.Token != g.Token {
					t.Errorf("renew after all replicas were replaced: %+v, %v", next, err)
				}
			})
		})
	}
}

// A replica that is gone for good is replaced, one that is away keeps its vote until
// another one is there.
func TestRegistry_VotesFollowTheReplicas(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c", "d", "e"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		for _, m := range s.leader().Status().Members {
			if m.Voter && !m.Leader {
				s.lose(m.ID)
				break
			}
		}
		s.votes(3)
		for id := range s.nodes {
			if len(s.nodes) > 1 {
				s.retire(id)
			}
		}
		s.votes(1)
		acquire(t, s.leader(), "job", "owner")
		for _, id := range []string{"f", "g"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
	})
}

// Five replicas become three, and a registry that does not know whether they come back: two
// voters that stop at once leave their votes to those who stay.
func TestRegistry_VotersThatStopLeaveTheirVotes(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c", "d", "e"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		var stopping sync.WaitGroup
		for _, m := range s.leader().Status().Members {
			if n := s.nodes[m.ID]; m.Voter && len(s.nodes) > 3 {
				delete(s.nodes, m.ID)
				stopping.Go(func() { n.Close() })
			}
		}
		stopping.Wait()
		acquire(t, s.leader(), "job", "owner")
		s.votes(3)
	})
}

var errSeen = errors.New("seen")

// G2, G3: all replicas are lost with their disks. The next cluster grants nothing until
// nobody can believe in a grant of the last one, and then larger tokens.
func TestRegistry_NextGeneration(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		g := acquire(t, s.leader(), "job", "owner")
		cl, err := client.Open(client.Config{Addrs: []string{"a:7400", "d:7400"}, Dial: s.network.Host("client").Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if _, err := cl.Acquire(testContext(t), "of a client", "owner", ttl); err != nil {
			t.Fatal(err)
		}
		watched, begun := make(chan error, 1), make(chan struct{})
		go func() {
			states := 0
			watched <- cl.Watch(testContext(t), "", 0, func(e lease.Event) error {
				switch {
				case e.Kind == lease.EventSynced:
					if states++; states == 1 {
						close(begun)
					}
				case e.Record.Owner == "another" && states == 2:
					return errSeen
				}
				return nil
			})
		}()
		<-begun
		for i := range 40 { // its log is longer than that of the next cluster will be
			if _, err := cl.Acquire(testContext(t), fmt.Sprint("of a client ", i), "owner", ttl); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(15 * time.Second) // it asks who the members are
		g = acquire(t, s.leader(), "job", "owner")
		began := time.Now()
		for _, id := range []string{"a", "b", "c"} {
			s.lose(id)
		}
		for _, id := range []string{"d", "e", "f"} {
			s.begin(id)
		}
		next, err := s.nodes["d"].AcquireWait(testContext(t), "job", "another", ttl)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); next.Token <= g.Token || took < ttl {
			t.Errorf("token %d after %d, granted %v after the last one was lost, whose ttl was %v", next.Token, g.Token, took, ttl)
		}
		if _, err := cl.Acquire(testContext(t), "of a client", "another", ttl); err != nil {
			t.Errorf("a client of the last cluster: %v", err)
		}
		if err := <-watched; !errors.Is(err, errSeen) {
			t.Errorf("a watch that began in the last cluster, of the state and then the events of this one: %v", err)
		}
		s.votes(3)
		late, err := client.Open(client.Config{Addrs: []string{"d:7400"}, Dial: s.network.Host("client").Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer late.Close()
		if _, err := late.List(testContext(t), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		s.close(s.nodes["d"])
		for what, cl := range map[string]*client.Client{"a client of the last cluster": cl, "a client of this one": late} {
			if _, err := cl.Acquire(testContext(t), what, "owner", ttl); err != nil {
				t.Errorf("%s has not learned who the members are: %v", what, err)
			}
		}
	})
}

// G1, G5: all replicas are stopped, and keep their disks. A new one with an empty disk waits
// for them, however long nobody answers.
func TestRegistry_SilenceFormsNothing(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		old := []string{"a", "b", "c"}
		for _, id := range old {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		s.eventually("the record has all of them", func() bool { r := s.memory.Record(); return len(r.Voters) == 1 && len(r.Voters[0]) == 3 })
		g := acquire(t, s.leader(), "job", "owner")
		for _, id := range old {
			s.close(s.nodes[id])
		}
		d := s.begin("d")
		time.Sleep(10 * time.Minute)
		if st := d.Status(); st.Cluster != "" || !strings.Contains(st.Waiting, "3 of 3 voters") {
			t.Errorf("a new replica that nobody answers is in cluster %q, and waits for %q", st.Cluster, st.Waiting)
		}
		for _, id := range old {
			s.begin(id)
		}
		s.ready()
		if r, err := d.Get(testContext(t), "job"); err != nil || r.Token != g.Token {
			t.Errorf("the lease from before: %+v, %v", r, err)
		}
	})
}

// The record is needed when voters change, and not for leases.
func TestRegistry_Away(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		for _, p := range s.places {
			p.SetLink(clustertest.Link{Cut: true})
		}
		g := acquire(t, s.follower(), "job", "owner")
		ctx, cancel := contextWithTimeout(5 * time.Second)
		defer cancel()
		if _, err := s.leader().Acquire(ctx, "long", "owner", time.Hour); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("acquire for longer than the record says: %v, want %v", err, lease.ErrUnavailable)
		}
		n := s.follower()
		s.close(n)
		time.Sleep(time.Minute)
		again := s.begin(n.ID())
		s.ready()
		if next, err := again.AcquireWait(testContext(t), "job", "another", ttl); err != nil || next.Token <= g.Token {
			t.Errorf("acquire without the record: %+v, %v", next, err)
		}
		for _, p := range s.places {
			p.SetLink(clustertest.Link{})
		}
		if _, err := again.Acquire(testContext(t), "long", "owner", time.Hour); err != nil || s.memory.Record().TTL < time.Hour {
			t.Errorf("acquire for longer than before: %v, and the record says %v", err, s.memory.Record().TTL)
		}
	})
}

// G6: a member that was down while another one took its vote has not heard of that one's
// id. It asks the others, and does not refuse the id.
func TestRegistry_TransferToOneThatJoinedMeanwhile(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		away := s.follower()
		s.close(away)
		s.begin("d")
		s.votes(3)
		time.Sleep(time.Second) // it has said all that it has to say for now
		away = s.begin(away.ID())
		s.ready()
		if leader, err := away.Transfer(testContext(t), "d"); err != nil || leader != "d" {
			t.Errorf("transfer to the new member: %q, %v", leader, err)
		}
		if _, err := away.Transfer(testContext(t), "stranger"); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("transfer to a stranger: %v, want %v", err, lease.ErrInvalid)
		}
	})
}

// A member without a vote that restarts keeps its disk.
func TestRegistry_StandbyKeepsItsDisk(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b"} {
			s.begin(id)
			s.ready()
		}
		time.Sleep(10 * time.Second)
		n := s.follower()
		before := n.members.Self()
		s.close(n)
		if got := s.begin(n.ID()).members.Self(); got != before {
			t.Errorf("restarted as server %s, was %s", got, before)
		}
	})
}

// G1: replicas begin with copies of a directory that was in no cluster yet, as in the image of
// a machine. They would be one server in two places.
func TestRegistry_CopiesOfAnEmptyDisk(t *testing.T) {
	for _, first := range []string{"first", "later"} {
		t.Run(first, func(t *testing.T) {
			inReplicas(t, func(t *testing.T, s *replicas) {
				if first == "later" {
					s.begin("a")
					s.ready()
				}
				n, err := s.openAt("image", "image", Founders("image:7400", "nobody:7400"))
				if err != nil {
					t.Fatal(err)
				}
				n.Close()
				for _, id := range []string{"b", "c"} {
					if err := os.CopyFS(filepath.Join(s.dir, id), os.DirFS(filepath.Join(s.dir, "image"))); err != nil {
						t.Fatal(err)
					}
				}
				s.begin("b")
				s.ready()
				s.places["c"] = s.memory.Start("c")
				if n, err := s.openAt("c", "c", cluster.Recorded(s.places["c"])); !errors.Is(err, ErrDirectory) {
					t.Errorf("a second server with the disk of the first opens: %v, want %v", err, ErrDirectory)
					n.Close()
				}
			})
		})
	}
}
