package commands_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/commands"
)

// The command prints the same JSON that a node returns over HTTP.
func TestCommand_JSONIsTheSameOverHTTP(t *testing.T) {
	addr := clitest.OpenSingleNode(t)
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
		return clitest.Result{Out: string(text)}.ParseJSON(t)
	}
	got := call("LeaseService/Acquire", `{"name":"job","owner":"x","ttl":3600000}`)
	token, _ := got["token"].(float64)
	if token < 1 || got["ttl"] != 3600000.0 {
		t.Errorf("acquire: %v, want a token and a ttl of 3600000", got)
	}
	clitest.Run(t, env, "put", "job", "--owner", "x", "--token", fmt.Sprintf("%.0f", token), "--data", "row 7").Want(t, cli.ExitOK)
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
	same(clitest.Run(t, env, "get", "job").Want(t, cli.ExitOK).ParseJSON(t), call("LeaseService/Get", `{"name":"job"}`))
	same(clitest.Run(t, env, "acquire", "job", "--owner", "y").Want(t, cli.ExitHeld).ParseJSON(t)["error"].(map[string]any),
		call("LeaseService/Acquire", `{"name":"job","owner":"y","ttl":10000}`)["error"].(map[string]any))
	same(clitest.Run(t, env, "get", "nothing").Want(t, cli.ExitFailed).ParseJSON(t)["error"].(map[string]any),
		call("LeaseService/Get", `{"name":"nothing"}`)["error"].(map[string]any))

	status, over := clitest.Run(t, env, "cluster", "status").Want(t, cli.ExitOK).ParseJSON(t), call("ClusterService/Status", `{}`)
	for _, name := range slices.Sorted(maps.Keys(over)) {
		if name != "members" && reflect.TypeOf(status[name]) != reflect.TypeOf(over[name]) {
			t.Errorf("status: %s is %v, over HTTP %v", name, status[name], over[name])
		}
	}
}

// largestWrite records the size of the largest write, and the sum of all.
type largestWrite struct{ largest, total int }

func (w *largestWrite) Write(p []byte) (int, error) {
	w.largest, w.total = max(w.largest, len(p)), w.total+len(p)
	return len(p), nil
}

// The encoding of a whole list would take eight times the memory of its data.
func TestList_EncodesOneLeaseAtATime(t *testing.T) {
	const leases, size = 20, 30_000
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	for i := range leases {
		name := fmt.Sprint("job/", i)
		clitest.Run(t, env, "put", name, "--owner", "x", "--token", clitest.MustAcquire(t, env, name, "x"), "--data", strings.Repeat("x", size)).Want(t, cli.ExitOK)
	}
	var out largestWrite
	args := []string{"ls", "-o", "json", "--timeout", "1h", "--addr", env["RAFTLEASE_ADDR"]}
	code := cli.Run(t.Context(), commands.All, args, cli.Streams{Out: &out, Err: t.Output()}, func(string) (string, bool) { return "", false })
	if code != cli.ExitOK || out.total < leases*size || out.largest > 2*size {
		t.Errorf("exit code %d, %d bytes, and %d of them in one write; want at most one lease in each", code, out.total, out.largest)
	}
}
