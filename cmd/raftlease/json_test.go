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

// The command and a node over HTTP say the same in the same words.
func TestCommand_JSONIsTheSameOverHTTP(t *testing.T) {
	addr := oneNode(t)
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
		return result{out: string(text)}.json(t)
	}
	got := call("LeaseService/Acquire", `{"name":"job","owner":"x","ttl":3600000}`)
	token, _ := got["token"].(float64)
	if token < 1 || got["ttl"] != 3600000.0 {
		t.Errorf("acquire: %v, want a token and a ttl of 3600000", got)
	}
	command(t, env, "put", "job", "--owner", "x", "--token", fmt.Sprintf("%.0f", token), "--data", "row 7").want(t, exitDone)
	same := func(a, b map[string]any) {
		t.Helper()
		for _, m := range []map[string]any{a, b} {
			if _, ok := m["remaining"].(float64); ok {
				m["remaining"] = "a number"
			}
			delete(m, "appliedIndex")
			delete(m, "message") // the command says what it tried
		}
		if !reflect.DeepEqual(a, b) {
			t.Errorf("the command says\n%v, over HTTP it is\n%v", a, b)
		}
	}
	same(command(t, env, "get", "job").want(t, exitDone).json(t), call("LeaseService/Get", `{"name":"job"}`))
	same(command(t, env, "acquire", "job", "--owner", "y").want(t, exitHeld).json(t)["error"].(map[string]any),
		call("LeaseService/Acquire", `{"name":"job","owner":"y","ttl":10000}`)["error"].(map[string]any))
	same(command(t, env, "get", "nothing").want(t, exitFailed).json(t)["error"].(map[string]any),
		call("LeaseService/Get", `{"name":"nothing"}`)["error"].(map[string]any))

	status, over := command(t, env, "cluster", "status").want(t, exitDone).json(t), call("ClusterService/Status", `{}`)
	for _, name := range slices.Sorted(maps.Keys(over)) {
		if name != "members" && reflect.TypeOf(status[name]) != reflect.TypeOf(over[name]) {
			t.Errorf("status: %s is %v, over HTTP %v", name, status[name], over[name])
		}
	}
}
