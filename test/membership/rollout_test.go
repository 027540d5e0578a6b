package raftlease

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/memnet"
)

// three starts the replicas a, b and c, and waits until all of them vote.
func (s *replicas) three() {
	s.t.Helper()
	for _, id := range abc {
		s.begin(id)
	}
	s.ready()
	s.votes(3)
}

// part loses everything that is sent between host and the others.
func (s *replicas) part(host string, others ...string) {
	for _, other := range others {
		s.network.SetLink(host, other, memnet.Link{Cut: true})
		s.network.SetLink(other, host, memnet.Link{Cut: true})
	}
}

// G5: three new replicas start, and when they are ready the three old ones are stopped. The registry
// does not know that they will not come back, as a database never does.
func TestRollout_AllVotersStop(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, c := range []struct {
		name  string
		pause time.Duration
		dead  bool
	}{
		{name: "as soon as the new replicas are ready"},
		{name: "while every round of greetings waits for a dead address", pause: 10 * time.Second, dead: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			inReplicas(t, func(t *testing.T, s *replicas) {
				s.three()
				next := []string{"d", "e", "f"}
				if c.dead {
					s.memory.Start("dead")
					s.part("dead", slices.Concat(abc, next)...)
				}
				time.Sleep(time.Second)
				for _, id := range next {
					s.begin(id)
				}
				s.ready()
				time.Sleep(c.pause)
				var stopping sync.WaitGroup
				for _, id := range abc {
					n := s.nodes[id]
					delete(s.nodes, id)
					stopping.Go(func() { n.Close() })
				}
				stopping.Wait()
				ctx, cancel := contextWithTimeout(5 * time.Second)
				defer cancel()
				if _, err := s.nodes["d"].Acquire(ctx, "job", "owner", ttl); err != nil {
					t.Error(err)
				}
				for _, id := range abc {
					if isVoter(s.nodes["d"], id) {
						t.Errorf("node %s has stopped with its vote", id)
					}
				}
			})
		})
	}
}

// G5: a voter is stopped in a moment in which it knows no leader, as when the leader was stopped just before.
func TestRollout_VoterStopsBetweenTwoLeaders(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.three()
		leader, n := s.leader(), s.follower()
		s.begin("d")
		s.ready()
		time.Sleep(6 * time.Second)
		s.network.SetLink(leader.ID(), n.ID(), memnet.Link{Cut: true})
		s.eventually("the voter knows no leader", func() bool { return n.replica.Leader() == "" })
		time.AfterFunc(100*time.Millisecond, func() { s.network.SetLink(leader.ID(), n.ID(), memnet.Link{}) })
		s.close(n)
		if isVoter(s.leader(), n.ID()) {
			t.Errorf("node %s has stopped with its vote", n.ID())
		}
	})
}

// G5: a voter restarts just after the only stand-by has stopped. It keeps its vote: without it, the loss of
// one more disk would end the cluster.
func TestRollout_VoterStopsAfterTheStandby(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.three()
		n, standby := s.follower(), s.begin("d")
		s.ready()
		time.Sleep(6 * time.Second)
		s.close(standby)
		s.close(n)
		if !isVoter(s.leader(), n.ID()) {
			t.Errorf("node %s has given its vote to nobody", n.ID())
		}
	})
}

// G5: a rollout begins with two replicas at once, which have a wrong port or secret. That they reach
// each other does not let it go on: it would replace every voter.
func TestRollout_StopsAtReplicasThatReachOnlyEachOther(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.three()
		for _, id := range []string{"d", "e"} {
			s.part(id, abc...)
			s.begin(id)
		}
		time.Sleep(10 * time.Second)
		if s.nodes["d"].Started() == nil {
			t.Errorf("a replica has started that says: %s", s.nodes["d"].Status().Waiting)
		}
	})
}

// G5: nor does a rollout go on when its new replica reaches every member but the leader.
func TestRollout_StopsAtAReplicaWithoutTheLeader(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.three()
		s.part("d", s.leader().ID())
		d := s.begin("d")
		time.Sleep(10 * time.Second)
		if d.Started() == nil {
			t.Error("a replica has started that is no member")
		}
	})
}

// All disks were lost, and the next cluster waits for a ttl that is longer than a startup probe is patient. Its
// replicas have started: the wait would begin anew at every restart.
func TestRollout_GoesOnWhileTheNextClusterWaits(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		if _, err := s.begin("a").Acquire(testContext(t), "job", "owner", time.Hour); err != nil {
			t.Fatal(err)
		}
		s.lose("a")
		for _, id := range []string{"b", "c"} {
			n := s.begin(id)
			time.Sleep(5 * time.Second)
			if err := n.Started(); err != nil {
				t.Error(err)
			}
		}
	})
}

// G1: a new replica reaches no member and waits. Somebody deletes the record to help it. The
// leader writes the record again before that replica forms a cluster.
func TestRecord_DeletedWhileAReplicaIsCutOff(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.three()
		s.part("d", abc...)
		d := s.begin("d")
		for range 6 { // at every moment between two looks of the leader
			time.Sleep(13 * time.Second)
			s.memory.SetRecord(cluster.Record{})
		}
		if got := d.Status().Cluster; got != "" {
			t.Errorf("the replica has formed cluster %s beside %s", got, s.nodes["a"].Status().Cluster)
		}
	})
}

// The first cluster of a service has no grants to wait for, whichever generation the date gives it. One that
// forms while other replicas are silent may have: their record was lost (G1).
func TestRecord_FirstClusterGrantsAtOnce(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		began := time.Now()
		g, err := s.begin("a").Acquire(testContext(t), "job", "owner", 30*time.Second)
		if took := time.Since(began); err != nil || took > 5*time.Second {
			t.Errorf("the first grant took %v: %v", took, err)
		}
		s.close(s.nodes["a"])
		s.memory.SetRecord(cluster.Record{})
		if acquire(t, s.begin("b"), "job", "another"); g.Check() == nil {
			t.Error("two owners hold the lease")
		}
	})
}

// G5: the replica that began the next cluster restarts long after its wait, and does not reach the leader. Its
// log is not applied yet, which is no reason for a rolling restart to go on.
func TestRollout_StopsAtTheFounderWhoseWaitIsOver(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.begin("lost")
		s.ready()
		s.lose("lost")
		s.three()
		s.close(s.nodes["a"])
		s.part("a", s.leader().ID())
		time.Sleep(time.Second)
		a := s.begin("a")
		time.Sleep(5 * time.Second)
		if err, waiting := a.Started(), a.Status().Waiting; err == nil || waiting != "" {
			t.Errorf("Started is %v and the status says %q; want an error, and no wait for a lost cluster", err, waiting)
		}
	})
}

// G5: a voter restarts while the only stand-by is being stopped and waits for its job. The vote does not go to that one.
func TestRollout_VoterStopsWhileTheStandbyDrains(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.three()
		n, standby := s.follower(), s.begin("d")
		s.ready()
		var stopping sync.WaitGroup
		stopping.Go(func() {
			_ = lease.Run(t.Context(), standby, lease.Job{Name: "slow"}, func(ctx context.Context, _ lease.Grant) error {
				<-ctx.Done()
				time.Sleep(8 * time.Second)
				return nil
			})
		})
		time.Sleep(time.Second)
		delete(s.nodes, "d")
		stopping.Go(func() { standby.Close() })
		time.Sleep(time.Second)
		s.close(n)
		stopping.Wait()
		if isVoter(s.leader(), "d") || !isVoter(s.leader(), n.ID()) {
			t.Errorf("the members are %+v, want the voters of before", s.leader().Status().Members)
		}
	})
}

// G5: an operator goes from three replicas to one, soon after a stand-by has stopped. A database does not know that
// the stand-by is gone. It is no reason to keep two voters, of which neither may stop.
func TestRollout_DownToOneAfterAStandbyHasStopped(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		s.three()
		standby := s.begin("d")
		s.ready()
		s.close(standby)
		s.close(s.nodes["c"])
		if err := s.leader().RemoveMember(testContext(t), "c"); err != nil {
			t.Fatal(err)
		}
		s.votes(1)
		s.close(s.leader())
		acquire(t, s.leader(), "job", "owner")
	})
}
