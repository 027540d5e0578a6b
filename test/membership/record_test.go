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
	"github.com/raftlease/raftlease/test/nodetest"
)

// lost has every replica vanish with its disk, and others come.
func lost(s *nodetest.Replicas) {
	for id := range s.Nodes {
		s.Lose(id)
	}
	for _, id := range []string{"next1", "next2", "next3"} {
		s.Begin(id)
	}
}

// G1: the record is deleted while a long grant is live, and the leader changes. Then all
// replicas are lost, and the next cluster waits for that grant all the same.
func TestRecord_DeletedWhileALongGrantIsLive(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
		g, err := s.Leader().Acquire(nodetest.Context(t), "job", "owner", 2*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		s.Memory.SetRecord(cluster.Record{})
		if _, err := s.Leader().Transfer(nodetest.Context(t), ""); err != nil {
			t.Fatal(err)
		}
		s.Eventually("the record is there again", func() bool { return s.Memory.Record().Cluster != "" })
		lost(s)
		ctx, cancel := nodetest.WithTimeout(5 * time.Minute)
		defer cancel()
		if _, err := s.Nodes["next1"].AcquireWait(ctx, "job", "another", nodetest.TTL); err != nil {
			t.Fatal(err)
		}
		if g.Check() == nil {
			t.Error("two holders believe in their grants")
		}
	})
}

// A majority is lost with its disks, and the survivor cannot ask for the record. Others do
// not join what is over, again and again: they form the next cluster without it.
func TestRecord_SurvivorWithoutIt(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
		s.Places["a"].SetLink(clustertest.Link{Cut: true})
		s.Lose("b")
		s.Lose("c")
		for _, id := range []string{"d", "e"} {
			s.Begin(id)
		}
		for _, id := range []string{"d", "e"} {
			if err := s.Nodes[id].Ready(nodetest.Context(t)); err != nil {
				t.Errorf("node %s: %v", id, err)
			}
		}
	})
}

// G2: the record is set back to that of the cluster before, all of whose disks are gone. The
// present cluster goes on, a new replica joins it, and the record names it again.
func TestRecord_SetBackToTheLastCluster(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
		old := s.Memory.Record()
		lost(s)
		s.Ready()
		s.Votes(3)
		now := s.Memory.Record()
		g := nodetest.Acquire(t, s.Leader(), "job", "owner")
		old.Term = now.Term + 10 // of terms that were another cluster's
		s.Memory.SetRecord(old)
		late := s.Begin("late")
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

// All replicas are lost while every answer about the record takes a second or two. Others
// form the next cluster all the same.
func TestRecord_IsSlow(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		all := []string{"a", "b", "c", "d", "e"}
		for _, id := range all {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
		for _, id := range all {
			s.Lose(id)
		}
		s.Places["next"] = s.Memory.Start("next")
		s.Places["next"].SetLink(clustertest.Link{Delay: 1500 * time.Millisecond})
		if err := s.Begin("next").Ready(nodetest.Context(t)); err != nil {
			t.Error(err)
		}
	})
}

// Many replicas without a vote greet the leader all the time. It looks at the record at its
// own pace, not at theirs.
func TestRecord_IsReadSeldom(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for i := range 7 {
			s.Begin(fmt.Sprint("replica", i))
			time.Sleep(400 * time.Millisecond)
		}
		s.Ready()
		s.Votes(3)
		time.Sleep(10 * time.Second)
		before := s.Loads.Load()
		time.Sleep(30 * time.Second)
		if n := s.Loads.Load() - before; n > 10 {
			t.Errorf("the record was read %d times in half a minute in which nothing happened", n)
		}
	})
}

// A rolling restart while the record is away: the replicas cannot ask where they are. The
// record names their places all the same, without which no later cluster could form.
func TestRecord_RestartsWithoutIt(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
		for _, p := range s.Places {
			p.SetLink(clustertest.Link{Cut: true})
		}
		for _, id := range []string{"a", "b", "c"} {
			s.Close(s.Nodes[id])
			s.Begin(id)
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
		lost(s)
		s.Votes(3)
	})
}

// G1: the record is set back to one from before a rolling update, all of whose voters are gone.
func TestRecord_SetBackToBeforeAnUpdate(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
		old := s.Memory.Record()
		for _, id := range []string{"a", "b", "c"} {
			s.Begin(id + "2")
			s.Nodes[id+"2"].Ready(nodetest.Context(t))
			s.Retire(id)
		}
		s.Votes(3)
		time.Sleep(7 * time.Second)
		now := s.Memory.Record()
		g := nodetest.Acquire(t, s.Leader(), "job", "owner")
		s.Memory.SetRecord(old)
		late := s.Begin("late")
		s.Ready()
		if got := late.Status().Cluster; got != now.Cluster {
			t.Errorf("the new replica is in cluster %s, want %s", got, now.Cluster)
		}
		if _, err := s.Leader().Renew(nodetest.Context(t), g, nodetest.TTL); err != nil {
			t.Error(err)
		}
	})
}

// G2, G3: a service had a list of founders, and has a record since. Then all disks are lost.
func TestRecord_OfAClusterThatHadFounders(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC))) // tokens begin at the time of day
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
			s.Begin(id)
			s.Ready()
		}
		s.Votes(3)
		time.Sleep(10 * time.Second)
		g := nodetest.Acquire(t, s.Leader(), "job", "owner")
		began := time.Now()
		lost(s)
		next, err := s.Nodes["next1"].AcquireWait(nodetest.Context(t), "job", "another", nodetest.TTL)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); next.Token <= g.Token || took < nodetest.TTL {
			t.Errorf("token %d after %d, granted %v after the last one was lost, whose ttl was %v", next.Token, g.Token, took, nodetest.TTL)
		}
	})
}

// G5: a service tried a record once, has had a list of founders since, and comes back to the
// record. Its cluster goes on, and no disk is given up for one that is no more.
func TestRecord_OfAnEarlierTrial(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.Begin("trial")
		s.Ready()
		trial := s.Memory.Record()
		s.Lose("trial")
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC))) // tokens begin at the time of day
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
			s.Begin(id)
			s.Ready()
			time.Sleep(10 * time.Second)
			for _, n := range s.Nodes {
				if got := n.Status().Cluster; got != was || n.Err() != nil {
					t.Errorf("when node %s has the record, node %s is in cluster %s, want %s; %v", id, n.ID(), got, was, n.Err())
				}
			}
		}
		for _, r := range []cluster.Record{{}, trial} { // as the log says; and set back
			s.Memory.SetRecord(r)
			s.Eventually("the record names the cluster", func() bool { return s.Memory.Record().Cluster == was })
		}
	})
}

// slowFinder takes longer to say where others are than they would take to answer.
type slowFinder struct{ cluster.Registry }

func (f slowFinder) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	select {
	case <-time.After(2 * time.Second):
		return f.Registry.Find(ctx, self)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// A database is far away. Replicas find each other all the same.
func TestRecord_FindsSlowly(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			slowly(s, id)
		}
		s.Ready()
		s.Votes(3)
	})
}

// G1: the record is deleted, and before the leader writes it again a new replica starts, which
// hears late where the others are.
func TestRecord_DeletedBeforeASlowStart(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
		for i := range 5 { // the leader looks at the record every 5 s
			time.Sleep(11 * time.Second)
			s.Memory.SetRecord(cluster.Record{})
			slowly(s, fmt.Sprint("late", i))
			s.Ready()
		}
		for id, n := range s.Nodes {
			if got, want := n.Status().Cluster, s.Nodes["a"].Status().Cluster; got != want || n.Err() != nil {
				t.Errorf("node %s is in cluster %s, want %s; %v", id, got, want, n.Err())
			}
		}
	})
}

// slowly starts a replica with a slowFinder.
func slowly(s *nodetest.Replicas, id string) {
	s.Places[id] = s.Memory.Start(id)
	n, err := s.OpenAt(id, id, cluster.Recorded(slowFinder{s.Places[id]}))
	if err != nil {
		s.T.Fatal(err)
	}
	s.Nodes[id] = n
}

// G2: all disks are lost and the record, too. Tokens rise all the same, with the time of day.
func TestRecord_LostWithAllDisks(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		s.Begin("a")
		s.Ready()
		last := nodetest.Acquire(t, s.Leader(), "job", "owner")
		s.Lose("a")
		s.Memory.SetRecord(cluster.Record{})
		time.Sleep(time.Millisecond) // all of the above takes no virtual time
		s.Begin("b")
		s.Ready()
		if next := nodetest.Acquire(t, s.Leader(), "job", "another"); next.Token <= last.Token {
			t.Errorf("token %d after %d", next.Token, last.Token)
		}
	})
}

// G2: the record says from its first moment on to which generation the tokens belong. So those of the
// next cluster are larger whatever its clock says, also when this one was lost within a second.
func TestRecord_HasTheGenerationOfItsTokensAtOnce(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		s.Begin("a")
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

// Two voters survive no loss, so a stand-by does not wait for the next round of greetings.
func TestRecord_StandbyTakesTheVoteOfARemovedMember(t *testing.T) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		for _, id := range []string{"a", "b", "c", "d"} {
			s.Begin(id)
		}
		s.Ready()
		s.Votes(3)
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
		nodetest.Stopped(t, out, raftlease.ErrRemoved)
	})
}
