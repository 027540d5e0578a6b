package membership

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// G1: replicas that start at the same time, with the same configuration, form one cluster.
func TestRegistry_FirstStart(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c", "d")
		s.Ready()
		s.AwaitVoters(3)
		id := s.Nodes["a"].Status().Cluster
		for _, n := range s.Nodes {
			if got := n.Status().Cluster; got != id {
				t.Errorf("node %s is in cluster %q, node a in %q", n.ID(), got, id)
			}
		}
		if r := s.Memory.Record(); r.Cluster != id || r.Generation != 1 || len(r.Voters) != 1 || len(r.Voters[0]) != 3 {
			t.Errorf("record %+v", r)
		}
	})
}

// G2, G5: every replica is replaced by a new one with an empty disk, as a rolling update
// without volumes does, and no lease is lost.
func TestRegistry_RollingUpdateWithoutVolumes(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " replicas"), func(t *testing.T) {
			nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
				for i := range n {
					s.StartReplica(fmt.Sprint("old", i))
				}
				s.Ready()
				s.AwaitVoters(n)
				g := nodetest.Acquire(t, s.Leader(), "held", "holder")
				for i := range n {
					if err := s.StartReplica(fmt.Sprint("new", i)).Ready(nodetest.Context(t)); err != nil {
						t.Fatal(err)
					}
					s.Retire(fmt.Sprint("old", i))
				}
				s.AwaitVoters(n)
				next, err := s.Leader().Renew(nodetest.Context(t), g, nodetest.TTL)
				if err != nil || next.Token != g.Token {
					t.Errorf("renew after all replicas were replaced: %+v, %v", next, err)
				}
			})
		})
	}
}

// A voter that is permanently gone is replaced. One that is only unavailable keeps its vote until another replica can
// take it.
func TestRegistry_VotesFollowTheReplicas(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c", "d", "e")
		s.Ready()
		s.AwaitVoters(3)
		for _, m := range s.Leader().Status().Members {
			if m.Voter && !m.Leader {
				s.Destroy(m.ID)
				break
			}
		}
		s.AwaitVoters(3)
		for id := range s.Nodes {
			if len(s.Nodes) > 1 {
				s.Retire(id)
			}
		}
		s.AwaitVoters(1)
		nodetest.Acquire(t, s.Leader(), "job", "owner")
		s.StartReplicas("f", "g")
		s.Ready()
		s.AwaitVoters(3)
	})
}

// Five replicas are scaled down to three, and the registry does not know whether the stopped ones will return. Two
// voters that stop at the same time hand their votes to the remaining replicas.
func TestRegistry_StoppingVotersHandOverVotes(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c", "d", "e")
		s.Ready()
		s.AwaitVoters(3)
		var stopping sync.WaitGroup
		for _, m := range s.Leader().Status().Members {
			if n := s.Nodes[m.ID]; m.Voter && len(s.Nodes) > 3 {
				delete(s.Nodes, m.ID)
				stopping.Go(func() { n.Close() })
			}
		}
		stopping.Wait()
		nodetest.Acquire(t, s.Leader(), "job", "owner")
		s.AwaitVoters(3)
	})
}

var errSawNewGrant = errors.New("seen")

// G2, G3: all replicas are lost with their disks. The next cluster grants nothing until every grant of the previous one
// has expired, and then grants larger tokens.
func TestRegistry_NextGeneration(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		g := nodetest.Acquire(t, s.Leader(), "job", "owner")
		cl, err := client.Open(client.Config{Addrs: []string{"a:7400", "d:7400"}, Dial: s.Network.Host("client").Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if _, err := cl.Acquire(nodetest.Context(t), "of a client", "owner", nodetest.TTL); err != nil {
			t.Fatal(err)
		}
		watched, begun := make(chan error, 1), make(chan struct{})
		go func() {
			states := 0
			watched <- cl.Watch(nodetest.Context(t), "", 0, func(e lease.Event) error {
				switch {
				case e.Kind == lease.EventSynced:
					states++
					if states == 1 {
						close(begun)
					}
				case e.Record.Owner == "another" && states == 2:
					return errSawNewGrant
				}
				return nil
			})
		}()
		<-begun
		for i := range 40 { // make this log longer than the next cluster's will be
			if _, err := cl.Acquire(nodetest.Context(t), fmt.Sprint("of a client ", i), "owner", nodetest.TTL); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(15 * time.Second) // the client refreshes its list of members
		g = nodetest.Acquire(t, s.Leader(), "job", "owner")
		began := time.Now()
		for _, id := range []string{"a", "b", "c"} {
			s.Destroy(id)
		}
		s.StartReplicas("d", "e", "f")
		next, err := s.Nodes["d"].AcquireWait(nodetest.Context(t), "job", "another", nodetest.TTL)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); next.Token <= g.Token || took < nodetest.TTL {
			t.Errorf("token %d after %d, granted %v after the last one was lost, whose TTL was %v", next.Token, g.Token, took, nodetest.TTL)
		}
		if _, err := cl.Acquire(nodetest.Context(t), "of a client", "another", nodetest.TTL); err != nil {
			t.Errorf("a client of the last cluster: %v", err)
		}
		if err := <-watched; !errors.Is(err, errSawNewGrant) {
			t.Errorf("a watch from the previous cluster did not get this cluster's state and events: %v", err)
		}
		s.AwaitVoters(3)
		late, err := client.Open(client.Config{Addrs: []string{"d:7400"}, Dial: s.Network.Host("client").Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer late.Close()
		if _, err := late.List(nodetest.Context(t), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		s.Close(s.Nodes["d"])
		for what, cl := range map[string]*client.Client{"a client of the last cluster": cl, "a client of this one": late} {
			if _, err := cl.Acquire(nodetest.Context(t), what, "owner", nodetest.TTL); err != nil {
				t.Errorf("%s has not learned the new members: %v", what, err)
			}
		}
	})
}

// G1, G5: all replicas are stopped, and keep their disks. A new replica with an empty disk waits for them, however long
// they stay silent.
func TestRegistry_SilenceFormsNothing(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		old := []string{"a", "b", "c"}
		s.StartReplicas(old...)
		s.Ready()
		s.AwaitVoters(3)
		s.Eventually("the record has all of them", func() bool {
			r := s.Memory.Record()
			return len(r.Voters) == 1 && len(r.Voters[0]) == 3
		})
		g := nodetest.Acquire(t, s.Leader(), "job", "owner")
		for _, id := range old {
			s.Close(s.Nodes[id])
		}
		d := s.StartReplica("d")
		time.Sleep(10 * time.Minute)
		if st := d.Status(); st.Cluster != "" || !strings.Contains(st.Waiting, "3 of 3 voters") {
			t.Errorf("a new replica whose peers are silent is in cluster %q, and waits for %q", st.Cluster, st.Waiting)
		}
		s.StartReplicas(old...)
		s.Ready()
		if r, err := d.Get(nodetest.Context(t), "job"); err != nil || r.Token != g.Token {
			t.Errorf("the lease from before: %+v, %v", r, err)
		}
	})
}

// Changes of the voters need the registry, but leases do not.
func TestRegistry_LeasesContinueDuringOutage(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		for _, p := range s.Places {
			p.SetLink(clustertest.Link{Cut: true})
		}
		g := nodetest.Acquire(t, s.Follower(), "job", "owner")
		ctx, cancel := nodetest.WithTimeout(5 * time.Second)
		defer cancel()
		if _, err := s.Leader().Acquire(ctx, "long", "owner", time.Hour); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("acquire for longer than the record says: %v, want %v", err, lease.ErrUnavailable)
		}
		n := s.Follower()
		s.Close(n)
		time.Sleep(time.Minute)
		again := s.StartReplica(n.ID())
		s.Ready()
		if next, err := again.AcquireWait(nodetest.Context(t), "job", "another", nodetest.TTL); err != nil || next.Token <= g.Token {
			t.Errorf("acquire without the record: %+v, %v", next, err)
		}
		for _, p := range s.Places {
			p.SetLink(clustertest.Link{})
		}
		if _, err := again.Acquire(nodetest.Context(t), "long", "owner", time.Hour); err != nil || s.Memory.Record().TTL < time.Hour {
			t.Errorf("acquire for longer than before: %v, and the record says %v", err, s.Memory.Record().TTL)
		}
	})
}

// G6: a member was down while a new member took its vote, so it does not know the new member's node ID. When asked to
// transfer leadership to that ID, it probes the other members instead of rejecting the request.
func TestRegistry_TransferToMemberThatJoinedDuringDowntime(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		restarted := s.Follower()
		s.Close(restarted)
		s.StartReplica("d")
		s.AwaitVoters(3)
		time.Sleep(time.Second) // the new member has finished announcing itself
		restarted = s.StartReplica(restarted.ID())
		s.Ready()
		if leader, err := restarted.Transfer(nodetest.Context(t), "d"); err != nil || leader != "d" {
			t.Errorf("transfer to the new member: %q, %v", leader, err)
		}
		if _, err := restarted.Transfer(nodetest.Context(t), "unknown"); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("transfer to a non-member: %v, want %v", err, lease.ErrInvalid)
		}
	})
}

// A standby that restarts keeps its server ID.
func TestRegistry_StandbyKeepsItsDisk(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b"} {
			s.StartReplica(id)
			s.Ready()
		}
		time.Sleep(10 * time.Second)
		n := s.Follower()
		before := nodetest.Parts(n).Members.ServerID()
		s.Close(n)
		if got := nodetest.Parts(s.StartReplica(n.ID())).Members.ServerID(); got != before {
			t.Errorf("restarted as server %s, was %s", got, before)
		}
	})
}

// G1: two replicas start with copies of a directory that had not joined a cluster yet, as in a machine image. The
// second must refuse to start, because both would run as the same server.
func TestRegistry_CopiesOfAnEmptyDisk(t *testing.T) {
	for _, first := range []string{"first", "later"} {
		t.Run(first, func(t *testing.T) {
			nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
				if first == "later" {
					s.StartReplica("a")
					s.Ready()
				}
				n, err := s.OpenAt("image", "image", raftlease.Founders("image:7400", "absent:7400"))
				if err != nil {
					t.Fatal(err)
				}
				n.Close()
				for _, id := range []string{"b", "c"} {
					if err := os.CopyFS(filepath.Join(s.Dir, id), os.DirFS(filepath.Join(s.Dir, "image"))); err != nil {
						t.Fatal(err)
					}
				}
				s.StartReplica("b")
				s.Ready()
				s.Places["c"] = s.Memory.Start("c")
				if n, err := s.OpenAt("c", "c", cluster.Recorded(s.Places["c"])); !errors.Is(err, raftlease.ErrDirectory) {
					t.Errorf("a second server with the disk of the first opens: %v, want %v", err, raftlease.ErrDirectory)
					n.Close()
				}
			})
		})
	}
}
