package membership

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// replaceAllReplicas destroys every replica with its disk, and starts three new ones.
func replaceAllReplicas(s *nodetest.Replicas) {
	for id := range s.Nodes {
		s.Destroy(id)
	}
	s.StartReplicas("next1", "next2", "next3")
}

// G1: the record is deleted while a long grant is live, and the leader changes. Then all replicas are lost, and the
// next cluster still waits for that grant.
func TestRecord_DeletedWhileALongGrantIsLive(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		g, err := s.Leader().Acquire(nodetest.Context(t), "job", "owner", 2*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		s.Memory.SetRecord(cluster.Record{})
		if _, err := s.Leader().Transfer(nodetest.Context(t), ""); err != nil {
			t.Fatal(err)
		}
		s.Eventually("the record is rewritten", func() bool { return s.Memory.Record().Cluster != "" })
		replaceAllReplicas(s)
		ctx, cancel := nodetest.WithTimeout(5 * time.Minute)
		defer cancel()
		if _, err := s.Nodes["next1"].AcquireWait(ctx, "job", "another", nodetest.TTL); err != nil {
			t.Fatal(err)
		}
		if g.Check() == nil {
			t.Error("two holders have valid grants")
		}
	})
}

// A majority is lost with its disks, and the survivor cannot reach the registry. New replicas do not keep joining the
// lost cluster: they form the next one without the survivor.
func TestRecord_SurvivorCannotReachRegistry(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		s.Places["a"].SetLink(clustertest.Link{Cut: true})
		s.Destroy("b")
		s.Destroy("c")
		s.StartReplicas("d", "e")
		for _, id := range []string{"d", "e"} {
			if err := s.Nodes[id].Ready(nodetest.Context(t)); err != nil {
				t.Errorf("node %s: %v", id, err)
			}
		}
	})
}

// G2: the record is rolled back to that of the previous cluster, whose disks are all gone. The current cluster
// continues, a new replica joins it, and the record names it again.
func TestRecord_RolledBackToPreviousCluster(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		old := s.Memory.Record()
		replaceAllReplicas(s)
		s.Ready()
		s.AwaitVoters(3)
		now := s.Memory.Record()
		g := nodetest.Acquire(t, s.Leader(), "job", "owner")
		old.Term = now.Term + 10 // terms of different clusters are not comparable
		s.Memory.SetRecord(old)
		late := s.StartReplica("late")
		s.Ready()
		if got := late.Status().Cluster; got != now.Cluster {
			t.Errorf("the new replica is in cluster %s, want %s", got, now.Cluster)
		}
		s.Eventually("the record is right again", func() bool { return s.Memory.Record().Cluster == now.Cluster })
		if _, err := s.Leader().Renew(nodetest.Context(t), g, nodetest.TTL); err != nil {
			t.Error(err)
		}
	})
}

// All replicas are lost while every registry request takes a second or two. A new replica still forms the next cluster.
func TestRecord_SlowRegistryStillReplacesCluster(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		all := []string{"a", "b", "c", "d", "e"}
		s.StartReplicas(all...)
		s.Ready()
		s.AwaitVoters(3)
		for _, id := range all {
			s.Destroy(id)
		}
		s.Places["next"] = s.Memory.Start("next")
		s.Places["next"].SetLink(clustertest.Link{Delay: 1500 * time.Millisecond})
		if err := s.StartReplica("next").Ready(nodetest.Context(t)); err != nil {
			t.Error(err)
		}
	})
}

// Many standbys probe the leader continuously. Their probes must not make the leader read the cluster record more
// often.
func TestRecord_ReadRateIgnoresStandbys(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for i := range 7 {
			s.StartReplica(fmt.Sprint("replica", i))
			time.Sleep(400 * time.Millisecond)
		}
		s.Ready()
		s.AwaitVoters(3)
		time.Sleep(10 * time.Second)
		before := s.Loads.Load()
		time.Sleep(30 * time.Second)
		if n := s.Loads.Load() - before; n > 10 {
			t.Errorf("the record was read %d times in half a minute in which nothing happened", n)
		}
	})
}

// During a rolling restart the registry is unavailable, so the replicas cannot fetch their places. The record must
// still name those places, or no later cluster could form.
func TestRecord_KeepsPlacesAcrossRestartsDuringOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		for _, p := range s.Places {
			p.SetLink(clustertest.Link{Cut: true})
		}
		for _, id := range []string{"a", "b", "c"} {
			s.Close(s.Nodes[id])
			s.StartReplica(id)
			s.Ready()
		}
		for _, p := range s.Places {
			p.SetLink(clustertest.Link{})
		}
		time.Sleep(time.Minute)
		for _, v := range s.Memory.Record().Voters[0] {
			if v.Place == "" {
				t.Errorf("the record has no place of server %s", v.Server)
			}
		}
		replaceAllReplicas(s)
		s.AwaitVoters(3)
	})
}

// G1: the record is rolled back to its state before a rolling update, whose voters are all gone.
func TestRecord_RolledBackToBeforeAnUpdate(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		old := s.Memory.Record()
		for _, id := range []string{"a", "b", "c"} {
			s.StartReplica(id + "2")
			s.Nodes[id+"2"].Ready(nodetest.Context(t))
			s.Retire(id)
		}
		s.AwaitVoters(3)
		time.Sleep(7 * time.Second)
		now := s.Memory.Record()
		g := nodetest.Acquire(t, s.Leader(), "job", "owner")
		s.Memory.SetRecord(old)
		late := s.StartReplica("late")
		s.Ready()
		if got := late.Status().Cluster; got != now.Cluster {
			t.Errorf("the new replica is in cluster %s, want %s", got, now.Cluster)
		}
		if _, err := s.Leader().Renew(nodetest.Context(t), g, nodetest.TTL); err != nil {
			t.Error(err)
		}
	})
}

// G2, G3: a service switches from a list of founders to a registry. Then all disks are lost.
func TestRecord_AfterSwitchFromFounders(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC))) // tokens start at the wall-clock time
		ids := []string{"a", "b", "c"}
		for _, id := range ids {
			n, err := s.OpenAt(id, id, raftlease.Founders("a:7400", "b:7400", "c:7400"))
			if err != nil {
				t.Fatal(err)
			}
			s.Nodes[id] = n
		}
		s.Ready()
		for _, id := range ids {
			s.Close(s.Nodes[id])
			s.StartReplica(id)
			s.Ready()
		}
		s.AwaitVoters(3)
		time.Sleep(10 * time.Second)
		g := nodetest.Acquire(t, s.Leader(), "job", "owner")
		began := time.Now()
		replaceAllReplicas(s)
		next, err := s.Nodes["next1"].AcquireWait(nodetest.Context(t), "job", "another", nodetest.TTL)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); next.Token <= g.Token || took < nodetest.TTL {
			t.Errorf("token %d after %d, granted %v after the last one was lost, whose TTL was %v", next.Token, g.Token, took, nodetest.TTL)
		}
	})
}

// G5: a service tried a registry once, then used a list of founders, and now returns to the registry. Its cluster
// continues, and no disk is reset in favor of the cluster that no longer exists.
func TestRecord_LeftOverFromEarlierCluster(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplica("trial")
		s.Ready()
		trial := s.Memory.Record()
		s.Destroy("trial")
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC))) // tokens start at the wall-clock time
		ids := []string{"a", "b", "c"}
		for _, id := range ids {
			n, err := s.OpenAt(id, id, raftlease.Founders("a:7400", "b:7400", "c:7400"))
			if err != nil {
				t.Fatal(err)
			}
			s.Nodes[id] = n
		}
		s.Ready()
		was := s.Leader().Status().Cluster
		for _, id := range ids {
			s.Close(s.Nodes[id])
			s.StartReplica(id)
			s.Ready()
			time.Sleep(10 * time.Second)
			for _, n := range s.Nodes {
				if got := n.Status().Cluster; got != was || n.Err() != nil {
					t.Errorf("when node %s has the record, node %s is in cluster %s, want %s; %v", id, n.ID(), got, was, n.Err())
				}
			}
		}
		for _, r := range []cluster.Record{{}, trial} { // first delete the record, as the log advises; then roll it back
			s.Memory.SetRecord(r)
			s.Eventually("the record names the cluster", func() bool { return s.Memory.Record().Cluster == was })
		}
	})
}

// slowFinder is a registry whose Find takes longer than a round of probes may.
type slowFinder struct{ cluster.Registry }

func (f slowFinder) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	select {
	case <-time.After(2 * time.Second):
		return f.Registry.Find(ctx, self)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Replicas find each other even if the registry lookup is slow, as with a distant database.
func TestRecord_SlowLookupStillFormsCluster(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			startWithSlowFinder(s, id)
		}
		s.Ready()
		s.AwaitVoters(3)
	})
}

// G1: the record is deleted. Before the leader rewrites it, a new replica starts whose lookup of the other replicas is
// slow.
func TestRecord_DeletedBeforeASlowStart(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		for i := range 5 { // the leader checks the record every 5 s
			time.Sleep(11 * time.Second)
			s.Memory.SetRecord(cluster.Record{})
			startWithSlowFinder(s, fmt.Sprint("late", i))
			s.Ready()
		}
		for id, n := range s.Nodes {
			if got, want := n.Status().Cluster, s.Nodes["a"].Status().Cluster; got != want || n.Err() != nil {
				t.Errorf("node %s is in cluster %s, want %s; %v", id, got, want, n.Err())
			}
		}
	})
}

// startWithSlowFinder starts a replica with a slowFinder.
func startWithSlowFinder(s *nodetest.Replicas, id string) {
	s.Places[id] = s.Memory.Start(id)
	n, err := s.OpenAt(id, id, cluster.Recorded(slowFinder{s.Places[id]}))
	if err != nil {
		s.T.Fatal(err)
	}
	s.Nodes[id] = n
}

// G2: all disks and the record are lost. Tokens still increase, because they follow the wall clock.
func TestRecord_LostWithAllDisks(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		s.StartReplica("a")
		s.Ready()
		last := nodetest.Acquire(t, s.Leader(), "job", "owner")
		s.Destroy("a")
		s.Memory.SetRecord(cluster.Record{})
		time.Sleep(time.Millisecond) // all of the above takes no virtual time
		s.StartReplica("b")
		s.Ready()
		if next := nodetest.Acquire(t, s.Leader(), "job", "another"); next.Token <= last.Token {
			t.Errorf("token %d after %d", next.Token, last.Token)
		}
	})
}

// G2: the very first cluster record already has a generation that covers the cluster's tokens. So even if this cluster
// is lost within a second, the next cluster's tokens are larger, whatever its clock says.
func TestRecord_HasTheGenerationOfItsTokensAtOnce(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		s.StartReplica("a")
		for s.Memory.Record().Cluster == "" {
			time.Sleep(time.Millisecond)
		}
		first := s.Memory.Record().Generation
		s.Ready()
		if g := nodetest.Acquire(t, s.Leader(), "job", "owner"); g.Token > first<<40 {
			t.Errorf("token %d, and the next generation begins with %d", g.Token, first<<40+1)
		}
	})
}

// Two voters tolerate no failure, so the promotion of a standby does not wait for the next periodic round of probes.
func TestRecord_StandbyTakesTheVoteOfARemovedMember(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c", "d")
		s.Ready()
		s.AwaitVoters(3)
		time.Sleep(11 * time.Second)
		lead := s.Leader()
		all := lead.Status().Members
		out := s.Nodes[all[slices.IndexFunc(all, func(m raftlease.Member) bool { return m.Voter && !m.Leader })].ID]
		delete(s.Nodes, out.ID())
		if err := lead.RemoveMember(nodetest.Context(t), out.ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if all := lead.Status().Members; slices.ContainsFunc(all, func(m raftlease.Member) bool { return !m.Voter }) {
			t.Errorf("the members are %+v, want only voters", all)
		}
		nodetest.AwaitStop(t, out, raftlease.ErrRemoved)
	})
}
