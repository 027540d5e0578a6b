package cluster

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/survey"
)

func TestWriteLimits(t *testing.T) {
	status := &client.Status{Limits: []cluster.Limit{{Of: "names", Used: 80, Most: 100}, {Of: "watches", Used: 79, Most: 100}}}
	members := []survey.Report{{Member: client.Member{ID: "a"}}, {Member: client.Member{ID: "b"}, Response: survey.Response{Status: status}}}
	var near, all strings.Builder
	writeLimits(&near, members, false)
	writeLimits(&all, members, true)
	if near.String() != "b is near a limit: 80 of 100 names\n" || !strings.Contains(all.String(), "b\twatches\t79\t100\n") {
		t.Errorf("by default:\n%swith --limits:\n%s", &near, &all)
	}
}

func TestStatus_DifferentRules(t *testing.T) {
	member := func(id, rules string) survey.Report {
		return survey.Report{Member: client.Member{ID: id}, Response: survey.Response{Status: &client.Status{Rules: rules}}}
	}
	if got := describeRuleProblems([]survey.Report{member("a", "1f"), member("b", "1f"), {Member: client.Member{ID: "c"}}}); got != "" {
		t.Errorf("the same rules: %s", got)
	}
	want := "warning: the members have different access rules; use the same file on all of them (c: none; a, b: 1f)\n"
	if got := describeRuleProblems([]survey.Report{member("a", "1f"), member("b", "1f"), member("c", "")}); got != want {
		t.Errorf("got %s", got)
	}
}
