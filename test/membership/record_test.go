package raftlease

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
)

// lost has every replica vanish with its disk, and others come.
func (s *replicas) lost() {
	for id := range s.nodes {
		s.lose(id)
	}
	for _, id := range []string{"next1", "next2", "next3"} {
		s.begin(id)
	}
}

// G1: the record is deleted while a long grant is live, and the leader changes. Then all
// replicas are lost, and the next cluster waits for that grant all the same.
func TestRecord_DeletedWhileALongGrantIsLive(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		g, err := s.leader().Acquire(testContext(t), "job", "owner", 2*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		s.memory.SetRecord(cluster.Record{})
		if _, err := s.leader().Transfer(testContext(t), ""); err != nil {
			t.Fatal(err)
		}
		s.eventually("the record is there again", func() bool { return s.memory.Record().Cluster != "" })
		s.lost()
		ctx, cancel := contextWithTimeout(5 * time.Minute)
		defer cancel()
		if _, err := s.nodes["next1"].AcquireWait(ctx, "job", "another", ttl); err != nil {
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
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		s.places["a"].SetLink(clustertest.Link{Cut: true})
		s.lose("b")
		s.lose("c")
		for _, id := range []string{"d", "e"} {
			s.begin(id)
		}
		for _, id := range []string{"d", "e"} {
			if err := s.nodes[id].Ready(testContext(t)); err != nil {
				t.Errorf("node %s: %v", id, err)
			}
		}
	})
}

// G2: the record is set back to that of the cluster before, all of whose disks are gone. The
// present cluster goes on, a new replica joins it, and the record names it again.
func TestRecord_SetBackToTheLastCluster(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		old := s.memory.Record()
		s.lost()
		s.ready()
		s.votes(3)
		now := s.memory.Record()
		g := acquire(t, s.leader(), "job", "owner")
		old.Term = now.Term + 10 // of terms that were another cluster's
		s.memory.SetRecord(old)
		late := s.begin("late")
		s.ready()
		if got := late.Status().Cluster; got != now.Cluster {
			t.Errorf("the new replica is in cluster %s, want %s", got, now.Cluster)
		}
		s.eventually("the record is right again", func() bool { return s.memory.Record().Cluster == now.Cluster })
		if _, err := s.leader().Renew(testContext(t), g, ttl); err != nil {
			t.Error(err)
		}
	})
}

// All replicas are lost while every answer about the record takes a second or two. Others
// form the next cluster all the same.
func TestRecord_IsSlow(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		all := []string{"a", "b", "c", "d", "e"}
		for _, id := range all {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		for _, id := range all {
			s.lose(id)
		}
		s.places["next"] = s.memory.Start("next")
		s.places["next"].SetLink(clustertest.Link{Delay: 1500 * time.Millisecond})
		if err := s.begin("next").Ready(testContext(t)); err != nil {
			t.Error(err)
		}
	})
}

// Many replicas without a vote greet the leader all the time. It looks at the record at its
// own pace, not at theirs.
func TestRecord_IsReadSeldom(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for i := range 7 {
			s.begin(fmt.Sprint("replica", i))
			time.Sleep(400 * time.Millisecond)
		}
		s.ready()
		s.votes(3)
		time.Sleep(10 * time.Second)
		before := s.loads.Load()
		time.Sleep(30 * time.Second)
		if n := s.loads.Load() - before; n > 10 {
			t.Errorf("the record was read %d times in half a minute in which nothing happened", n)
		}
	})
}

// A rolling restart while the record is away: the replicas cannot ask where they are. The
// record names their places all the same, without which no later cluster could form.
func TestRecord_RestartsWithoutIt(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		for _, p := range s.places {
			p.SetLink(clustertest.Link{Cut: true})
		}
		for _, id := range []string{"a", "b", "c"} {
			s.close(s.nodes[id])
			s.begin(id)
			s.ready()
		}
		for _, p := range s.places {
			p.SetLink(clustertest.Link{})
		}
		time.Sleep(time.Minute)
		for _, v := range s.memory.Record().Voters[0] {
			if v.Place == "" {
				t.Errorf("the record has no place of server %s", v.Server)
			}
		}
		s.lost()
		s.votes(3)
	})
}

// G1: the record is set back to one from before a rolling update, all of whose voters are gone.
func TestRecord_SetBackToBeforeAnUpdate(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		old := s.memory.Record()
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id + "2")
			s.nodes[id+"2"].Ready(testContext(t))
			s.retire(id)
		}
		s.votes(3)
		time.Sleep(7 * time.Second)
		now := s.memory.Record()
		g := acquire(t, s.leader(), "job", "owner")
		s.memory.SetRecord(old)
		late := s.begin("late")
		s.ready()
		if got := late.Status().Cluster; got != now.Cluster {
			t.Errorf("the new replica is in cluster %s, want %s", got, now.Cluster)
		}
		if _, err := s.leader().Renew(testContext(t), g, ttl); err != nil {
			t.Error(err)
		}
	})
}

// G2, G3: a service had a list of founders, and has a record since. Then all disks are lost.
func TestRecord_OfAClusterThatHadFounders(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC))) // tokens begin at the time of day
		ids := []string{"a", "b", "c"}
		for _, id := range ids {
			n, err := s.openAt(id, id, Founders("a:7400", "b:7400", "c:7400"))
			if err != nil {
				t.Fatal(err)
			}
			s.nodes[id] = n
		}
		s.ready()
		for _, id := range ids {
			s.close(s.nodes[id])
			s.begin(id)
			s.ready()
		}
		s.votes(3)
		time.Sleep(10 * time.Second)
		g := acquire(t, s.leader(), "job", "owner")
		began := time.Now()
		s.lost()
		next, err := s.nodes["next1"].AcquireWait(testContext(t), "job", "another", ttl)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); next.Token <= g.Token || took < ttl {
			t.Errorf("token %d after %d, granted %v after the last one was lost, whose ttl was %v", next.Token, g.Token, took, ttl)
		}
	})
}

// G5: a service tried a record once, has had a list of founders since, and comes back to the
// record. Its cluster goes on, and no disk is given up for one that is no more.
func TestRecord_OfAnEarlierTrial(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.begin("trial")
		s.ready()
		trial := s.memory.Record()
		s.lose("trial")
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC))) // tokens begin at the time of day
		ids := []string{"a", "b", "c"}
		for _, id := range ids {
			n, err := s.openAt(id, id, Founders("a:7400", "b:7400", "c:7400"))
			if err != nil {
				t.Fatal(err)
			}
			s.nodes[id] = n
		}
		s.ready()
		was := s.leader().Status().Cluster
		for _, id := range ids {
			s.close(s.nodes[id])
			s.begin(id)
			s.ready()
			time.Sleep(10 * time.Second)
			for _, n := range s.nodes {
				if got := n.Status().Cluster; got != was || n.Err() != nil {
					t.Errorf("when node %s has the record, node %s is in cluster %s, want %s; %v", id, n.ID(), got, was, n.Err())
				}
			}
		}
		for _, r := range []cluster.Record{{}, trial} { // as the log says; and set back
			s.memory.SetRecord(r)
			s.eventually("the record names the cluster", func() bool { return s.memory.Record().Cluster == was })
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
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.slowly(id)
		}
		s.ready()
		s.votes(3)
	})
}

// G1: the record is deleted, and before the leader writes it again a new replica starts, which
// hears late where the others are.
func TestRecord_DeletedBeforeASlowStart(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		for i := range 5 { // the leader looks at the record every 5 s
			time.Sleep(11 * time.Second)
			s.memory.SetRecord(cluster.Record{})
			s.slowly(fmt.Sprint("late", i))
			s.ready()
		}
		for id, n := range s.nodes {
			if got, want := n.Status().Cluster, s.nodes["a"].Status().Cluster; got != want || n.Err() != nil {
				t.Errorf("node %s is in cluster %s, want %s; %v", id, got, want, n.Err())
			}
		}
	})
}

// slowly starts a replica with a slowFinder.
func (s *replicas) slowly(id string) {
	s.places[id] = s.memory.Start(id)
	n, err := s.openAt(id, id, cluster.Recorded(slowFinder{s.places[id]}))
	if err != nil {
		s.t.Fatal(err)
	}
	s.nodes[id] = n
}

// G2: all disks are lost and the record, too. Tokens rise all the same, with the time of day.
func TestRecord_LostWithAllDisks(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		s.begin("a")
		s.ready()
		last := acquire(t, s.leader(), "job", "owner")
		s.lose("a")
		s.memory.SetRecord(cluster.Record{})
		time.Sleep(time.Millisecond) // all of the above takes no virtual time
		s.begin("b")
		s.ready()
		if next := acquire(t, s.leader(), "job", "another"); next.Token <= last.Token {
			t.Errorf("token %d after %d", next.Token, last.Token)
		}
	})
}

// G2: the record says from its first moment on to which generation the tokens belong. So those of the
// next cluster are larger whatever its clock says, also when this one was lost within a second.
func TestRecord_HasTheGenerationOfItsTokensAtOnce(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		s.begin("a")
		for s.memory.Record().Cluster == "" {
			time.Sleep(time.Millisecond)
		}
		first := s.memory.Record().Generation
		s.ready()
		if g := acquire(t, s.leader(), "job", "owner"); g.Token > first<<40 {
			t.Errorf("token %d, and the next generation begins with %d", g.Token, first<<40+1)
		}
	})
}

// Two voters survive no loss, so a stand-by does not wait for the next round of greetings.
func TestRecord_StandbyTakesTheVoteOfARemovedMember(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c", "d"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		time.Sleep(11 * time.Second)
		lead := s.leader()
		all := lead.Status().Members
		out := s.nodes[all[slices.IndexFunc(all, func(m Member) bool { return m.Voter && !m.Leader })].ID]
		delete(s.nodes, out.ID())
		if err := lead.RemoveMember(testContext(t), out.ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if all := lead.Status().Members; slices.ContainsFunc(all, func(m Member) bool { return !m.Voter }) {
			t.Errorf("the members are %+v, want only voters", all)
		}
		stopped(t, out, ErrRemoved)
	})
}
