package main

import (
	"context"
	"encoding/json"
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
	"github.com/raftlease/raftlease/test/process"
)

// runMainVariable is the environment variable that makes this test binary run as the raftlease command.
const runMainVariable = "TEST_AS_RAFTLEASE"

// everySignalCountsVariable is the environment variable that makes the command take no signal for a duplicate.
const everySignalCountsVariable = "TEST_EVERY_SIGNAL_COUNTS"

func TestMain(m *testing.M) {
	// These timeouts have no flags, so raise them here. Child processes run TestMain too, and get the same values.
	finalAttemptTimeout, statusTimeout, completionTimeout, duplicateSignalWindow = time.Hour, time.Hour, time.Hour, time.Hour
	if os.Getenv(everySignalCountsVariable) != "" {
		duplicateSignalWindow = 0
	}
	if os.Getenv(runMainVariable) != "" {
		main() // does not return
	}
	// Run tests in parallel, because most of them wait for processes. Importing test/bubble has set the limit to 1.
	_ = flag.Set("test.parallel", "3")
	os.Setenv("GORACE", "atexit_sleep_ms=10 "+os.Getenv("GORACE")) // otherwise each process takes a second to exit
	// A shell starts background jobs with these signals ignored, and child processes inherit that. The tests'
	// shell scripts could then not trap them.
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	os.Exit(m.Run())
}

// skipIfShort leaves a test out of the quick tier, because it takes more than about a second or needs a program other
// than Go, bash and the base utilities of Linux.
func skipIfShort(t testing.TB, reason string) {
	t.Helper()
	if testing.Short() {
		t.Skip("not in the quick tier: " + reason)
	}
}

// cliResult is the exit code and the output of one raftlease invocation.
type cliResult struct {
	code     int
	out, err string
}

// mustAcquire acquires a lease for an hour, and returns its token.
func mustAcquire(t testing.TB, env map[string]string, name, owner string) (token string) {
	t.Helper()
	got := runCLI(t, env, "acquire", name, "--owner", owner, "--ttl", "1h", "-o", "json").want(t, exitOK).parseJSON(t)
	return fmt.Sprintf("%.0f", got["token"])
}

// runCLI executes a command line in this process. --timeout defaults to an hour.
func runCLI(t testing.TB, env map[string]string, args ...string) cliResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	var out, errs strings.Builder
	code := run(ctx, args, streams{in: strings.NewReader(""), out: &out, err: &errs}, func(k string) (string, bool) {
		v, ok := env[k]
		if !ok && k == "RAFTLEASE_TIMEOUT" {
			return "1h", true
		}
		return v, ok
	})
	return cliResult{code, out.String(), errs.String()}
}

// openSingleNode opens a cluster of one node and returns its address.
func openSingleNode(t testing.TB) string {
	t.Helper()
	return openNodeWithSecret(t, "")
}

// openNodeWithSecret is like openSingleNode, but the node requires the secret unless it is empty.
func openNodeWithSecret(t testing.TB, secret string) string {
	t.Helper()
	n, err := raftlease.Open(raftlease.Config{ID: "a", Dir: t.TempDir(), Listen: loopback.Addr(t), Cluster: raftlease.Alone(), Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	if err := n.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return n.Addr()
}

// checkExit returns an error unless the exit code is code and stderr contains each of the given texts.
func (r cliResult) checkExit(code int, stderr ...string) error {
	if r.code != code {
		return fmt.Errorf("exit code %d, want %d; stderr: %s", r.code, code, r.err)
	}
	for _, s := range stderr {
		if !strings.Contains(r.err, s) {
			return fmt.Errorf("stderr %q\nlacks %q", r.err, s)
		}
	}
	return nil
}

// want fails the test unless the exit code is code and stderr contains each of the given texts.
func (r cliResult) want(t testing.TB, code int, stderr ...string) cliResult {
	t.Helper()
	if err := r.checkExit(code, stderr...); err != nil {
		t.Error(err)
	}
	return r
}

// parseJSON parses stdout as one JSON document.
func (r cliResult) parseJSON(t testing.TB) map[string]any {
	t.Helper()
	var m map[string]any
	if err := json.Unmarshal([]byte(r.out), &m); err != nil {
		t.Fatalf("stdout is not a JSON document: %v\n%s", err, r.out)
	}
	return m
}

// The lease commands return the exit codes that scripts rely on.
func TestCommand_LeaseCommands(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	testLeaseCommands(t, env)
	runCLI(t, env, "cluster", "break", "job").want(t, exitUsage, "--yes")
	runCLI(t, env, "cluster", "break", "job", "--yes").want(t, exitOK)
	if got := runCLI(t, env, "cluster", "status", "-o", "json").want(t, exitOK).out; !strings.Contains(got, `"leader"`) {
		t.Errorf("cluster status: %s", got)
	}
}

// testLeaseCommands runs each lease command on the store that env selects. Afterwards "y" holds the lease "job".
func testLeaseCommands(t *testing.T, env map[string]string) {
	t.Helper()
	got := runCLI(t, env, "acquire", "job", "--owner", "x", "--ttl", "1h", "-o", "json").want(t, exitOK).parseJSON(t)
	number, _ := got["token"].(float64) // exact: tokens are below 2^53
	if number < 1 {
		t.Errorf("acquire: %v, want a token", got)
	}
	token, other := fmt.Sprintf("%.0f", number), fmt.Sprintf("%.0f", number+1)
	runCLI(t, env, "acquire", "job", "--owner", "y", "--ttl", "10s").want(t, exitHeld, `held by "x"`, "token "+token)
	refused, _ := runCLI(t, env, "acquire", "job", "--owner", "y", "-o", "json").want(t, exitHeld).parseJSON(t)["error"].(map[string]any)
	if refused["code"] != "held" || refused["owner"] != "x" || refused["token"] != number {
		t.Errorf("acquire: %v, want held by x with token %s", refused, token)
	}
	runCLI(t, env, "acquire", "job", "--owner", "y", "--ttl", "10s", "--wait", "100ms").want(t, exitHeld, `held by "x"`)
	runCLI(t, env, "renew", "job", "--owner", "x", "--token", token, "--ttl", "1h").want(t, exitOK)
	runCLI(t, env, "renew", "job", "--owner", "x", "--token", other, "--ttl", "1h").want(t, exitLost, "lost")
	runCLI(t, env, "put", "job", "--owner", "x", "--token", token, "--data", "row 7").want(t, exitOK)
	if r := runCLI(t, env, "get", "job").want(t, exitOK); !strings.Contains(r.out, "x") || !strings.Contains(r.out, "row 7") {
		t.Errorf("get: %s", r.out)
	}
	if r := runCLI(t, env, "ls").want(t, exitOK); !strings.Contains(r.out, "job") {
		t.Errorf("ls: %s", r.out)
	}
	runCLI(t, env, "ls", "-o", "json").want(t, exitOK).parseJSON(t)
	runCLI(t, env, "release", "job", "--owner", "x", "--token", token).want(t, exitOK)
	runCLI(t, env, "acquire", "job", "--owner", "y", "--ttl", "1h", "--wait", "1h").want(t, exitOK)
	runCLI(t, env, "get", "nothing").want(t, exitFailed, "not found")
}

func TestCommand_RejectsBadInput(t *testing.T) {
	runCLI(t, nil, "acquire").want(t, exitUsage)
	runCLI(t, nil, "nonsense").want(t, exitUsage, "nonsense")
	runCLI(t, nil, "ls", "--no-such-flag").want(t, exitUsage, "no-such-flag")
	runCLI(t, nil, "ls", "-o", "yaml").want(t, exitUsage, "json")
	runCLI(t, map[string]string{"RAFTLEASE_TIMEOUT": "soon"}, "ls").want(t, exitUsage, "RAFTLEASE_TIMEOUT")
	runCLI(t, nil, "acquire", "a\nb", "--owner", "x").want(t, exitUsage, "NAME")
	runCLI(t, nil, "acquire", "a", "--owner", "x", "--ttl", "1ns").want(t, exitUsage, "ttl")
	unreachable := loopback.Addr(t)
	runCLI(t, nil, "--addr", unreachable, "--timeout", "300ms", "ls").want(t, exitUnavailable, unreachable)
}

func TestCommand_Version(t *testing.T) {
	if r := runCLI(t, nil, "version").want(t, exitOK); !strings.Contains(r.out, raftlease.Version) {
		t.Errorf("version: %s", r.out)
	}
}

// newProcess returns an unstarted process that runs a raftlease command line. It is killed when the test ends.
func newProcess(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 3*hangTimeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, os.Args[0], args...)
	cmd.Env = append(os.Environ(), runMainVariable+"=1")
	return cmd
}

// startNode starts a node process and waits until it serves.
func startNode(t testing.TB) (addr string, node *process.Process) {
	t.Helper()
	addr = loopback.Addr(t)
	node = process.Start(t, newProcess(t, "node", "--id", "a", "--dir", filepath.Join(t.TempDir(), "a"), "--listen", addr, "--cluster", "alone"))
	runCLI(t, nil, "--addr", addr, "ls").want(t, exitOK)
	return addr, node
}

// A node process serves requests, and shuts down cleanly on SIGTERM.
func TestCommand_Node(t *testing.T) {
	t.Parallel()
	addr, node := startNode(t)
	runCLI(t, nil, "--addr", addr, "acquire", "job", "--owner", "x", "--ttl", "10s").want(t, exitOK)
	node.Signal(syscall.SIGTERM)
	node.WantExit(exitOK)
	if strings.Contains(node.Log(), "[ERROR]") {
		t.Error("the node has logged an error")
	}
}
