package compat

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/leases/history"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/lease"
)

// Three hosts, each with a node and a replica, are upgraded from the latest release, and then the leader freezes. The jobs go on,
// and each node's history has the grants that the replicas have used, and the absence of the frozen node.
func TestBinaries_JobsOutlastARolloutAndAFrozenLeader(t *testing.T) {
	t.Parallel()
	const frozen, freeze = "a", 18 * time.Second
	s := newProcessCluster(t, threeNodes...).newReplicaSet()
	pages, replicas := map[string]string{}, map[string]*replica{}
	for _, id := range threeNodes {
		pages[id] = loopback.Addr(t)
		s.start(id, *latestRelease, "--http", pages[id])
	}
	s.awaitReady(threeNodes...)
	for _, id := range threeNodes {
		replicas[id] = s.add("old-"+id, testTimeout)
	}
	awaitNextRun := func(when string) {
		t.Helper()
		since := time.Now()
		eventually(t, "a scheduled time runs "+when, func() bool {
			return slices.ContainsFunc(s.starts("every"), func(c call) bool { return c.Time.After(since) })
		})
	}
	for _, id := range threeNodes {
		awaitNextRun("before the upgrade of " + id)
		s.remove(replicas[id])
		s.Stop(id)
		s.start(id, "current", "--http", pages[id])
		s.awaitReady(id)
		replicas[id] = s.add("new-"+id, testTimeout)
	}
	awaitNextRun("after the upgrade")

	eventually(t, frozen+" leads", func() bool {
		leader, _ := s.client.Transfer(testContext(t), frozen)
		return leader == frozen
	})
	frozenAt := time.Now()
	s.Nodes[frozen].Freeze()
	awaitNextRun("during the freeze")
	time.Sleep(freeze - time.Since(frozenAt))
	s.Nodes[frozen].Thaw()
	thawedAt := time.Now()
	time.Sleep(10 * time.Second) // a resumed node judges the others again after 8 s
	awaitNextRun("after the freeze")

	for _, id := range threeNodes {
		checkOnlyAbsence(t, id, pages[id], frozen, frozenAt, thawedAt)
	}
	for _, r := range replicas {
		s.remove(r)
	}
	for _, job := range []string{"once", "failing", "slow", "loop", "shards"} {
		checkExclusiveAndContinuous(t, s.calls(job))
	}
	checkAttempts(t, s.starts("once"), 1)
	s.checkEveryTimeRanOnce()
	for _, id := range threeNodes {
		s.checkGrants(id, "loop")
	}
}

// checkOnlyAbsence checks that the page of the node id shows the absence of the node frozen, and no other outage as long as that.
func checkOnlyAbsence(t *testing.T, id, page, frozen string, frozenAt, thawedAt time.Time) {
	var events []process.PageEvent
	eventually(t, id+" shows that "+frozen+" is back", func() bool {
		events = process.PageEvents(t, page)
		return slices.ContainsFunc(events, func(e process.PageEvent) bool {
			return e.Kind == history.MemberBack && e.ID == frozen && e.At > thawedAt.Add(-time.Second).UnixMilli()
		})
	})
	half, isShown := thawedAt.Sub(frozenAt)/2, false
	for _, e := range events {
		after := time.UnixMilli(e.At).Sub(frozenAt)
		switch {
		case after < -half: // part of the upgrade
		case e.Kind == history.MemberLost && e.ID == frozen:
			isShown = isShown || after < half
		case e.Kind == history.MemberLost && after > -time.Second:
			timing.Errorf(t, "%s says that %s went down %v after the freeze began", id, e.ID, after) // a busy machine can cause that
		case e.Kind == history.LeaderChanged && time.Duration(e.Gap)*time.Millisecond >= thawedAt.Sub(frozenAt):
			t.Errorf("%s says that the cluster had no leader for %d ms", id, e.Gap)
		}
	}
	if !isShown {
		t.Errorf("%s does not show that %s went down at %d: %+v", id, frozen, frozenAt.UnixMilli(), events)
	}
}

// checkGrants checks that the history of the node id has a released grant for each call of a loop, in the same order. A replica
// can also get the lease while it stops, and then makes no call.
func (s *replicaSet) checkGrants(id, job string) {
	node, err := client.Dial(s.Addrs[id])
	must(s.t, err)
	defer node.Close()
	var grants []lease.Holding
	eventually(s.t, id+" has applied the last release", func() bool {
		grants, err = node.History(testContext(s.t), job, 0)
		return err == nil && len(grants) > 0 && grants[len(grants)-1].End != ""
	})
	remaining := grants
	for _, c := range s.starts(job) {
		i := slices.IndexFunc(remaining, func(g lease.Holding) bool { return strings.HasPrefix(g.Owner, c.Replica) && g.End == "released" })
		if i < 0 {
			s.t.Fatalf("the history of %s lacks the grant of %+v: %+v", id, c, grants)
		}
		remaining = remaining[i+1:]
	}
}
