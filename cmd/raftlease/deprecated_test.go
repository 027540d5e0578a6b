package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestDeprecated_ClusterAddAndPromote(t *testing.T) {
	addr := openSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	if got := runCLI(t, env, "cluster", "add", "d", "d.example:7400", "-o", "json").want(t, exitOK, "deprecated").parseJSON(t); got["id"] != "d" || got["address"] != "d.example:7400" {
		t.Errorf("cluster add: %v", got)
	}
	runCLI(t, env, "cluster", "add", "d", addr).want(t, exitUsage, `member "a" has this one`)
	runCLI(t, env, "cluster", "add", "d", ":7400").want(t, exitUsage, "ADDRESS")
	runCLI(t, env, "cluster", "promote", "a").want(t, exitOK, "deprecated")
	runCLI(t, env, "cluster", "promote", "d").want(t, exitUsage, "start that node first")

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
		runCLI(t, nil, append([]string{"node", "--id", "a", "--dir", t.TempDir()}, args...)...).want(t, exitUsage, want)
	}
}
