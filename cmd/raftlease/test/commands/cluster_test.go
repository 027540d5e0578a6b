package commands_test

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// Removing a mistyped ID must not report success.
func TestClusterRemove_RejectsUnknownMember(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	clitest.Run(t, env, "cluster", "remove", "b").Want(t, cli.ExitFailed, `"b" is not a member`, "cluster status")
	clitest.Run(t, env, "cluster", "remove", "a").Want(t, cli.ExitUsage, "other than the last voter")
}

// Nodes that were each started alone grant the same leases. Only a command that has all their addresses can see that.
func TestClusterHealth_WarnsOfSeparateClusters(t *testing.T) {
	t.Parallel()
	var addrs, clusters []string
	for range 3 {
		addr := clitest.OpenSingleNode(t)
		clitest.Run(t, nil, "cluster", "health", "--strict", "--addr", addr).Want(t, cli.ExitOK)
		status := clitest.Run(t, nil, "cluster", "status", "-o", "json", "--addr", addr).Want(t, cli.ExitOK).ParseJSON(t)
		addrs, clusters = append(addrs, addr), append(clusters, "at "+addr+" is in cluster "+status["clusterId"].(string))
	}
	env := map[string]string{"RAFTLEASE_ADDR": strings.Join(addrs, ",")}
	for command, code := range map[string]int{
		"health --strict": cli.ExitFailed, "health": cli.ExitOK, "health -o json": cli.ExitOK, "status": cli.ExitOK, "status -o json": cli.ExitOK,
	} {
		out := clitest.Run(t, env, strings.Fields("cluster "+command)...).Want(t, code).Out
		for _, want := range append(clusters, "second-cluster") {
			if !strings.Contains(out, want) {
				t.Errorf("cluster %s lacks %q:\n%s", command, want, out)
			}
		}
	}
}
