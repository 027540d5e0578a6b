package commands_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestDeprecated_ClusterAddAndPromote(t *testing.T) {
	addr := clitest.OpenSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	if got := clitest.Run(t, env, "cluster", "add", "d", "d.example:7400", "-o", "json").Want(t, cli.ExitOK, "deprecated").ParseJSON(t); got["id"] != "d" || got["address"] != "d.example:7400" {
		t.Errorf("cluster add: %v", got)
	}
	clitest.Run(t, env, "cluster", "add", "d", addr).Want(t, cli.ExitUsage, `member "a" has this one`)
	clitest.Run(t, env, "cluster", "add", "d", ":7400").Want(t, cli.ExitUsage, "ADDRESS")
	clitest.Run(t, env, "cluster", "promote", "a").Want(t, cli.ExitOK, "deprecated")
	clitest.Run(t, env, "cluster", "promote", "d").Want(t, cli.ExitUsage, "start that node first")

	for _, c := range []struct {
		route, body string
		want        int
	}{
		{"AddMember", `{"id": "d", "address": "d.example:7400"}`, http.StatusOK},
		{"AddMember", `{"id": "d"}`, http.StatusBadRequest},
		{"Promote", `{"id": "a"}`, http.StatusOK},
		{"Promote", `{"id": "d"}`, http.StatusBadRequest},
	} {
		res, err := http.Post("http://"+addr+"/raftlease.v1.ClusterService/"+c.route, "application/json", strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != c.want {
			t.Errorf("%s %s: status %d, want %d", c.route, c.body, res.StatusCode, c.want)
		}
	}
}

func TestNode_RefusesBadClusterAndLogStoreFlags(t *testing.T) {
	for want, args := range map[string][]string{
		"--cluster is":                   {},
		"is not id=host:port":            {"--peers", "a"},
		"listed twice":                   {"--peers", "a=h:1,a=h:2"},
		"--peers is":                     {"--peers", "a=h:1", "--cluster", "alone"},
		"--join is":                      {"--peers", "a=h:1", "--join", "h:2"},
		"--advertise is":                 {"--cluster", "alone", "--advertise", "0.0.0.0:1"},
		`"bolt", want journal or boltdb`: {"--cluster", "alone", "--log-store", "bolt"},
	} {
		clitest.Run(t, nil, append([]string{"node", "--id", "a", "--dir", t.TempDir()}, args...)...).Want(t, cli.ExitUsage, want)
	}
}
