package survey

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/client"
)

// Only another cluster with a leader is a second cluster.
func TestSurvey_WarnsOfASecondCluster(t *testing.T) {
	for name, c := range map[string]struct {
		other client.Status
		warns bool
	}{
		"a leader":                 {client.Status{ID: "b", Cluster: "another", Leader: "b"}, true},
		"a leader in a later term": {client.Status{ID: "b", Cluster: "another", Leader: "b", Term: 9}, true},
		"a follower":               {client.Status{ID: "b", Cluster: "another", Leader: "c"}, true},
		"no leader":                {client.Status{ID: "b", Cluster: "another"}, false},
		"a node that is forming":   {client.Status{ID: "b"}, false},
		"a node that is joining":   {client.Status{ID: "b", Leader: "a"}, false},
		"a deposed leader":         {client.Status{ID: "b", Cluster: "ours", Leader: "b"}, false},
	} {
		ours := client.Status{ID: "a", Address: "a:1", Cluster: "ours", Leader: "a", State: "leader", Term: 2}
		got := Result{StatusByAddr: map[string]client.Status{"a:1": ours, "b:1": c.other}}.BestStatus().Warnings
		namesBoth := len(got) == 1 && got[0].Kind == "second-cluster" &&
			strings.Contains(got[0].Text, "a at a:1 is in cluster ours, b at b:1 is in cluster another")
		if namesBoth != c.warns || (len(got) > 0) != c.warns {
			t.Errorf("%s: got the warnings %v", name, got)
		}
	}
}

// Machines from one image can share their ID and the address that they report. The warning names each cluster once.
func TestSurvey_NamesEveryClusterWhereItResponds(t *testing.T) {
	in := func(clusterID string) client.Status {
		return client.Status{ID: "web", Address: "127.0.0.1:7400", Cluster: clusterID, Leader: "web"}
	}
	got := Result{StatusByAddr: map[string]client.Status{"": in("x"), "a:1": in("x"), "alias:1": in("x"), "b:1": in("y"), "c:1": in("z")}}.BestStatus().Warnings
	const want = "(web at a:1 is in cluster x, web at b:1 is in cluster y, web at c:1 is in cluster z)"
	if len(got) != 1 || !strings.HasPrefix(got[0].Text, "3 separate clusters") || !strings.Contains(got[0].Text, want) {
		t.Errorf("got the warnings %v, want one with %s", got, want)
	}
}
