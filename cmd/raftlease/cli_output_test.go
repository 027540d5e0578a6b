package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The command prints the same JSON that a node returns over HTTP.
func TestCommand_JSONIsTheSameOverHTTP(t *testing.T) {
	addr := openSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr, "RAFTLEASE_OUTPUT": "json"}
	call := func(method, body string) map[string]any {
		t.Helper()
		res, err := http.Post("http://"+addr+"/raftlease.v1."+method, "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		return cliResult{out: string(text)}.parseJSON(t)
	}
	got := call("LeaseService/Acquire", `{"name":"job","owner":"x","ttl":3600000}`)
	token, _ := got["token"].(float64)
	if token < 1 || got["ttl"] != 3600000.0 {
		t.Errorf("acquire: %v, want a token and a ttl of 3600000", got)
	}
	runCLI(t, env, "put", "job", "--owner", "x", "--token", fmt.Sprintf("%.0f", token), "--data", "row 7").want(t, exitOK)
	same := func(a, b map[string]any) {
		t.Helper()
		for _, m := range []map[string]any{a, b} {
			if _, ok := m["remaining"].(float64); ok {
				m["remaining"] = "a number"
			}
			delete(m, "appliedIndex")
			delete(m, "message") // the command adds the operation to the message
		}
		if !reflect.DeepEqual(a, b) {
			t.Errorf("the command prints\n%v, but HTTP returns\n%v", a, b)
		}
	}
	same(runCLI(t, env, "get", "job").want(t, exitOK).parseJSON(t), call("LeaseService/Get", `{"name":"job"}`))
	same(runCLI(t, env, "acquire", "job", "--owner", "y").want(t, exitHeld).parseJSON(t)["error"].(map[string]any),
		call("LeaseService/Acquire", `{"name":"job","owner":"y","ttl":10000}`)["error"].(map[string]any))
	same(runCLI(t, env, "get", "nothing").want(t, exitFailed).parseJSON(t)["error"].(map[string]any),
		call("LeaseService/Get", `{"name":"nothing"}`)["error"].(map[string]any))

	status, over := runCLI(t, env, "cluster", "status").want(t, exitOK).parseJSON(t), call("ClusterService/Status", `{}`)
	for _, name := range slices.Sorted(maps.Keys(over)) {
		if name != "members" && reflect.TypeOf(status[name]) != reflect.TypeOf(over[name]) {
			t.Errorf("status: %s is %v, over HTTP %v", name, status[name], over[name])
		}
	}
}
