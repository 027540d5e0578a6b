package raftlease

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/transport/memnet"
)

// another starts the cluster of another service, which has been lost and followed before: it is of
// the second generation.
func (s *replicas) another(in *clustertest.Memory) (id string) {
	for _, id = range []string{"s1", "s2"} {
		s.places[id] = in.Start(id)
		n, err := s.openAt(id, id, cluster.Recorded(s.places[id]))
		if err != nil {
			s.t.Fatal(err)
		}
		s.nodes[id] = n
		if err := n.Ready(testContext(s.t)); err != nil {
			s.t.Fatal(err)
		}
		if id == "s1" {
			s.lose(id)
		}
	}
	return id
}

// G5: staging is given production's record by mistake, and has had more clusters. It does not put
// its own in the place of production's, whose nodes would give up their disks.
func TestRecord_OfAnotherService(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		staging := s.another(clustertest.NewMemory(2))
		s.close(s.nodes[staging])
		ids := []string{"a", "b", "c"}
		for _, id := range ids {
			s.begin(id)
			s.network.SetLink(id, staging, memnet.Link{Cut: true})
			s.network.SetLink(staging, id, memnet.Link{Cut: true})
		}
		s.ready()
		s.votes(3)
		was := s.memory.Record().Cluster
		delete(s.places, staging)
		own := s.begin(staging).Status().Cluster
		time.Sleep(time.Minute)
		if got := s.memory.Record().Cluster; got != was {
			t.Errorf("the record names cluster %s, want %s", got, was)
		}
		for id, n := range s.nodes {
			if err := n.Err(); err != nil {
				t.Errorf("node %s has stopped: %v", id, err)
			}
		}
		if got := s.nodes[staging].Status().Cluster; got != own {
			t.Errorf("staging is in cluster %s, and was in %s", got, own)
		}
	})
}

// G1, G5: a rolling update gives production the record of staging, which is there. It stops at the first
// node, whose disk stays what it is.
func TestRecord_RollingUpdateWithTheWrongOne(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		other := clustertest.NewMemory(2)
		staging := s.another(other)
		ids := []string{"a", "b", "c"}
		for _, id := range ids {
			s.begin(id)
		}
		ctx := testContext(t)
		for _, id := range ids {
			if err := s.nodes[id].Ready(ctx); err != nil {
				t.Fatal(err)
			}
		}
		disk := s.nodes["a"].members.Self()
		s.close(s.nodes["a"])
		wrong, err := s.openAt("a", "a", cluster.Recorded(other.Start("a")))
		if err == nil {
			wrong.Close()
		}
		says(t, err, ErrDirectory, s.nodes["b"].Status().Cluster, s.nodes[staging].Status().Cluster, "correct the setting")
		if got := s.begin("a").members.Self(); got != disk {
			t.Errorf("with the right record it is server %s, and was %s", got, disk)
		}
	})
}

// G1, G5: all replicas are down, and the record is deleted, or set back to one whose voters are all
// gone. When they start again, with a new one among them, their cluster goes on.
func TestRecord_SetBackWhileAllAreDown(t *testing.T) {
	for _, deleted := range []bool{true, false} {
		t.Run(fmt.Sprint("deleted ", deleted), func(t *testing.T) {
			inReplicas(t, func(t *testing.T, s *replicas) {
				s.begin("old")
				s.ready()
				record := s.memory.Record()
				ids := []string{"a", "b", "c"}
				for _, id := range ids {
					s.begin(id)
				}
				s.ready()
				s.retire("old")
				s.votes(3)
				was, g := s.leader().Status().Cluster, acquire(t, s.leader(), "job", "owner")
				for _, id := range ids {
					s.close(s.nodes[id])
				}
				if deleted {
					record = cluster.Record{}
				}
				s.memory.SetRecord(record)
				for _, id := range append([]string{"new"}, ids...) {
					s.begin(id)
					time.Sleep(time.Second)
				}
				s.ready()
				for id, n := range s.nodes {
					if r, err := n.Get(testContext(t), "job"); n.Status().Cluster != was || err != nil || r.Token != g.Token {
						t.Errorf("node %s is in cluster %s, and was in %s; the lease is %+v, %v", id, n.Status().Cluster, was, r, err)
					}
				}
			})
		})
	}
}

// A registry does not know that a disk is lost. Replicas without volumes are replaced one after the
// other, each when the last one is ready: it has the vote of the one before then.
func TestReady_WhenTheLostVoteIsReplaced(t *testing.T) {
	inReplicas(t, func(t *testing.T, s *replicas) {
		for _, id := range []string{"a", "b", "c"} {
			s.begin(id)
		}
		s.ready()
		s.votes(3)
		for _, id := range []string{"a", "b", "c"} {
			s.close(s.nodes[id])
			n := s.begin("next-" + id)
			if err := n.Ready(testContext(t)); err != nil || !isVoter(n, n.ID()) {
				t.Fatalf("node %s is ready, and has a vote: %t; %v", n.ID(), isVoter(n, n.ID()), err)
			}
		}
	})
}
