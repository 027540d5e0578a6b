package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/test/loopback"
)

const patience = 60 * time.Second

// asRaftlease makes this test binary the command itself.
const asRaftlease = "TEST_AS_RAFTLEASE"

func TestMain(m *testing.M) {
	if os.Getenv(asRaftlease) != "" {
		main() // does not return
	}
	_ = flag.Set("test.parallel", "3")                             // most tests wait for processes; package test/bubble makes it one
	os.Setenv("GORACE", "atexit_sleep_ms=10 "+os.Getenv("GORACE")) // else each process takes a second to end
	// A shell starts what it puts into the background with these ignored, and programs
	// inherit that: no shell of a test could trap them.
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	os.Exit(m.Run())
}

// result is what a command line did.
type result struct {
	code     int
	out, err string
}

// acquire acquires a lease for an hour, and returns its token.
func acquire(t testing.TB, env map[string]string, name, owner string) (token string) {
	t.Helper()
	got := command(t, env, "acquire", name, "--owner", owner, "--ttl", "1h", "-o", "json").want(t, exitDone).json(t)
	return fmt.Sprintf("%.0f", got["token"])
}

// command carries out a command line in this process.
func command(t testing.TB, env map[string]string, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var out, errs strings.Builder
	code := run(ctx, args, streams{in: strings.NewReader(""), out: &out, err: &errs}, func(k string) (string, bool) {
		v, ok := env[k]
		return v, ok
	})
	return result{code, out.String(), errs.String()}
}

// oneNode opens a cluster of one and returns its address.
func oneNode(t testing.TB) string {
	t.Helper()
	n, err := raftlease.Open(raftlease.Config{ID: "a", Dir: t.TempDir(), Listen: loopback.Addr(t), Cluster: raftlease.Alone()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := n.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return n.Addr()
}

// want checks the exit code and that stderr says something.
func (r result) want(t testing.TB, code int, stderr ...string) result {
	t.Helper()
	if r.code != code {
		t.Errorf("exit code %d, want %d; stderr: %s", r.code, code, r.err)
	}
	for _, s := range stderr {
		if !strings.Contains(r.err, s) {
			t.Errorf("stderr %q\nlacks %q", r.err, s)
		}
	}
	return r
}

// json parses the one document on stdout.
func (r result) json(t testing.TB) map[string]any {
	t.Helper()
	var m map[string]any
	if err := json.Unmarshal([]byte(r.out), &m); err != nil {
		t.Fatalf("stdout is no JSON document: %v\n%s", err, r.out)
	}
	return m
}

// The verbs, with the exit codes that scripts rely on.
func TestCommand_Verbs(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": oneNode(t)}
	verbs(t, env)
	command(t, env, "cluster", "break", "job").want(t, exitUsage, "--yes")
	command(t, env, "cluster", "break", "job", "--yes").want(t, exitDone)
	if got := command(t, env, "cluster", "status", "-o", "json").want(t, exitDone).out; !strings.Contains(got, `"leader"`) {
		t.Errorf("cluster status: %s", got)
	}
}

// verbs goes through the verbs of a lease on the store that env names; "y" has it
// in the end.
func verbs(t *testing.T, env map[string]string) {
	t.Helper()
	got := command(t, env, "acquire", "job", "--owner", "x", "--ttl", "1h", "-o", "json").want(t, exitDone).json(t)
	number, _ := got["token"].(float64) // exact: tokens are below 2^53
	if number < 1 {
		t.Errorf("acquire: %v, want a token", got)
	}
	token, other := fmt.Sprintf("%.0f", number), fmt.Sprintf("%.0f", number+1)
	command(t, env, "acquire", "job", "--owner", "y", "--ttl", "10s").want(t, exitHeld, `held by "x"`, "token "+token)
	refused, _ := command(t, env, "acquire", "job", "--owner", "y", "-o", "json").want(t, exitHeld).json(t)["error"].(map[string]any)
	if refused["code"] != "held" || refused["owner"] != "x" || refused["token"] != number {
		t.Errorf("acquire: %v, want held by x with token %s", refused, token)
	}
	command(t, env, "acquire", "job", "--owner", "y", "--ttl", "10s", "--wait", "100ms").want(t, exitHeld, `held by "x"`)
	command(t, env, "renew", "job", "--owner", "x", "--token", token, "--ttl", "1h").want(t, exitDone)
	command(t, env, "renew", "job", "--owner", "x", "--token", other, "--ttl", "1h").want(t, exitLost, "lost")
	command(t, env, "put", "job", "--owner", "x", "--token", token, "--data", "row 7").want(t, exitDone)
	if r := command(t, env, "get", "job").want(t, exitDone); !strings.Contains(r.out, "x") || !strings.Contains(r.out, "row 7") {
		t.Errorf("get: %s", r.out)
	}
	if r := command(t, env, "ls").want(t, exitDone); !strings.Contains(r.out, "job") {
		t.Errorf("ls: %s", r.out)
	}
	command(t, env, "ls", "-o", "json").want(t, exitDone).json(t)
	command(t, env, "release", "job", "--owner", "x", "--token", token).want(t, exitDone)
	command(t, env, "acquire", "job", "--owner", "y", "--wait", "1m").want(t, exitDone)
	command(t, env, "get", "nothing").want(t, exitFailed, "not found")
}

func TestCommand_Refuses(t *testing.T) {
	command(t, nil, "acquire").want(t, exitUsage)
	command(t, nil, "nonsense").want(t, exitUsage, "nonsense")
	command(t, nil, "ls", "--no-such-flag").want(t, exitUsage, "no-such-flag")
	command(t, nil, "ls", "-o", "yaml").want(t, exitUsage, "json")
	command(t, map[string]string{"RAFTLEASE_TIMEOUT": "soon"}, "ls").want(t, exitUsage, "RAFTLEASE_TIMEOUT")
	command(t, nil, "acquire", "a\nb", "--owner", "x").want(t, exitUsage, "NAME")
	command(t, nil, "acquire", "a", "--owner", "x", "--ttl", "1ns").want(t, exitUsage, "ttl")
	nobody := loopback.Addr(t)
	command(t, nil, "--addr", nobody, "--timeout", "300ms", "ls").want(t, exitUnavailable, nobody)
}

func TestCommand_Version(t *testing.T) {
	if r := command(t, nil, "version").want(t, exitDone); !strings.Contains(r.out, raftlease.Version) {
		t.Errorf("version: %s", r.out)
	}
}

// start runs the command as a process of its own.
func start(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 3*patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, os.Args[0], args...)
	cmd.Env = append(os.Environ(), asRaftlease+"=1")
	return cmd
}

// startNode starts a node as a process of its own and waits until it serves.
func startNode(t testing.TB) (addr string, cmd *exec.Cmd, logs *strings.Builder) {
	t.Helper()
	addr, logs = loopback.Addr(t), &strings.Builder{}
	cmd = start(t, "node", "--id", "a", "--dir", filepath.Join(t.TempDir(), "a"), "--listen", addr, "--cluster", "alone")
	cmd.Stdout, cmd.Stderr = logs, logs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	command(t, nil, "--addr", addr, "--timeout", "30s", "ls").want(t, exitDone)
	return addr, cmd, logs
}

// A node as a process: it serves, and ends in good order on SIGTERM.
func TestCommand_Node(t *testing.T) {
	t.Parallel()
	addr, cmd, logs := startNode(t)
	command(t, nil, "--addr", addr, "acquire", "job", "--owner", "x", "--ttl", "10s").want(t, exitDone)
	for range 2 { // as timeout does: to the process, and to its group
		if err := cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			t.Fatal(err)
		}
	}
	if err := cmd.Wait(); err != nil || strings.Contains(logs.String(), "[ERROR]") {
		t.Errorf("node after SIGTERM: %v\n%s", err, logs.String())
	}
}
