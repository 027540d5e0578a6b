package survey

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
)

func TestHealth(t *testing.T) {
	// members returns a status with members named a, b and so on. Each element of missing is the number of minutes for
	// which one member has been unreachable.
	members := func(voters int, missing ...time.Duration) client.Status {
		s := client.Status{ID: "a", Leader: "a"}
		for i, minutes := range missing {
			s.Members = append(s.Members, client.Member{ID: string(rune('a' + i)), Voter: i < voters, Silent: minutes * time.Minute})
		}
		return s
	}
	leaderless := members(3, 0, 0, 0)
	leaderless.Leader = ""
	inGrantDelay := members(1, 0) // a cluster that has replaced a lost cluster
	inGrantDelay.Waiting = "nothing is granted for another 30s"
	cutOff := members(3, 0, 0, 0)
	cutOff.Members[1].Problem = "it cannot reach its leader"
	sharedMachine := members(3, 0, 0, 0)
	sharedMachine.Members[0].Machine, sharedMachine.Members[2].Machine = "m1", "m1"
	withWarnings := members(3, 0, 0, 0)
	withWarnings.Warnings = []cluster.Warning{
		{Kind: "certificate", Node: "a", Text: "renew a"}, {Kind: "registry", Node: "a", Text: "no record"}, {Kind: "certificate", Node: "c", Text: "renew c"},
	}
	stalled := members(1, 1, 0)
	stalled.Leader, stalled.Waiting = "", "run kubectl"
	for _, c := range []struct {
		of       client.Status
		want     Health
		wantText string
	}{
		{members(1, 0), Health{1, 1, 0, 0, ""}, "1 of 1 voters is up: cannot tolerate a failure"},
		{members(2, 0, 0), Health{2, 2, 0, 0, ""}, "2 of 2 voters are up: cannot tolerate a failure"},
		{members(3, 0, 0, 0), Health{3, 3, 1, 0, ""}, "3 of 3 voters are up: can tolerate 1 failure"},
		{members(3, 0, 0, 4), Health{3, 2, 0, 0, ""}, "2 of 3 voters are up: cannot tolerate a failure; c has been unreachable for 4m"},
		{members(3, 0, 0, 0, 300), Health{3, 3, 1, 0, ""}, "3 of 3 voters are up: can tolerate 1 failure; d has been unreachable for 5h"},
		{members(3, 0, 1, 4), Health{3, 1, 0, 1, ""}, "1 of 3 voters is up: no quorum, so leases cannot be granted or renewed until 1 more voter is up; b has been unreachable for 60s, c has been unreachable for 4m"},
		{members(5, 0, 0, 0, 0, 0), Health{5, 5, 2, 0, ""}, "5 of 5 voters are up: can tolerate 2 failures"},
		{members(5, 0, 9, 9, 9, 9), Health{5, 1, 0, 2, ""},
			"1 of 5 voters is up: no quorum, so leases cannot be granted or renewed until 2 more voters are up; b has been unreachable for 9m, c has been unreachable for 9m, d has been unreachable for 9m, e has been unreachable for 9m"},
		{cutOff, Health{3, 2, 0, 0, ""}, "2 of 3 voters are up: cannot tolerate a failure; b cannot serve its jobs (it cannot reach its leader)"},
		{sharedMachine, Health{3, 3, 1, 0, "m1"},
			"3 of 3 voters are up: can tolerate 1 failure; warning: machine m1 hosts a majority of the voters, so spread the replicas over more machines"},
		{stalled, Health{1, 0, 0, 1, ""}, "0 of 1 voters are up: no quorum, so leases cannot be granted or renewed until 1 more voter is up; a has been unreachable for 60s; run kubectl"},
		{withWarnings, Health{3, 3, 1, 0, ""}, "3 of 3 voters are up: can tolerate 1 failure; warning: renew a (similar on 1 other node); warning: no record"},
		{leaderless, Health{3, 3, 1, 0, ""}, "3 of 3 voters are up: the cluster has no leader yet"},
		{inGrantDelay, Health{1, 1, 0, 0, ""}, "1 of 1 voters is up: nothing is granted for another 30s"},
		{client.Status{ID: "a", Waiting: "waiting for b"}, Health{}, "a has not joined a cluster yet: waiting for b"},
		{client.Status{ID: "a"}, Health{}, "a has not joined a cluster yet: no leader has sent it the list of members"},
	} {
		if got := AssessHealth(c.of); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.wantText, got, c.want)
		}
		if got := SummarizeHealth(c.of); got != c.wantText {
			t.Errorf("got\n%s, want\n%s", got, c.wantText)
		}
	}
}

// Only a node itself knows that its disk is stalled.
func TestHealth_NamesAStalledDisk(t *testing.T) {
	view := func(id, leader string, c client.Member) client.Status {
		c.ID, c.Server, c.Address, c.Voter = "c", "3", "c", true
		return client.Status{ID: id, Address: id, Leader: leader, Members: []client.Member{
			{ID: "a", Server: "1", Address: "a", Voter: true}, {ID: "b", Server: "2", Address: "b", Voter: true}, c,
		}}
	}
	survey := Result{StatusByAddr: map[string]client.Status{
		"a": view("a", "a", client.Member{Silent: time.Second}),
		"c": view("c", "", client.Member{Problem: "its disk is stalled"}),
	}}
	const want = "2 of 3 voters are up: cannot tolerate a failure; c cannot serve its jobs (its disk is stalled)"
	if got := SummarizeHealth(survey.BestStatus()); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
