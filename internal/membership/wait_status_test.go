package membership

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/cluster"
)

// declaringRegistry relies on an operator to declare a disk lost, as a database does.
type declaringRegistry struct {
	cluster.Registry
	cluster.Declarer
}

// A new replica that waits for a missing voter warns once if the wait may need an operator's command.
func TestWaitStatus_WarnsAboutClusterGone(t *testing.T) {
	for _, needsOperator := range []bool{true, false} {
		memory, in := newRegistry()
		voters := votingMembers("b")
		place, err := memory.Start("b").Place(t.Context(), cluster.Replica{})
		if err != nil {
			t.Fatal(err)
		}
		voters[0].Place = place
		if err := in.Registry().Swap(t.Context(), cluster.Record{}, recordWith(voters)); err != nil {
			t.Fatal(err)
		}
		want := ""
		if needsOperator {
			in, want = cluster.Recorded(declaringRegistry{Registry: in.Registry()}), "raftlease cluster gone "+place
		}
		var warnings strings.Builder
		m := newTestMembership(t, in, nil)
		m.cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &warnings, Level: hclog.Warn})
		assertWaits(t, m, "are missing")
		m.resolver.waitStatus.set(m.WaitReason())
		if got := warnings.String(); !containsOrBothEmpty(got, want) || strings.Count(got, "\n") > 1 {
			t.Errorf("got the warnings %q, want only %q", got, want)
		}
	}
}
