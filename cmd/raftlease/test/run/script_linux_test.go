package run_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

// This test covers cases in which a shell script calls "raftlease run", or is the program that it runs.
func TestRun_InScripts(t *testing.T) {
	clitest.SkipIfShort(t, "waits for grace periods")
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	// The worker needs a while to stop after its script has exited.
	const wrapped = `(trap 'while kill -0 $$; do sleep 0.02; done; sleep 0.1; echo cleaned; exit' TERM
		echo ready; while :; do sleep 0.02; done); echo after`
	t.Run("the worker gets the grace period when its script exits at once", func(t *testing.T) {
		r := startRun(t, "job", "--addr", addr, "--", "sh", "-c", wrapped)
		r.WantLine("ready")
		r.Signal(syscall.SIGTERM)
		r.WantLine("cleaned")
		r.WantExit(-int(syscall.SIGTERM))
	})
	for name, wrapper := range map[string]string{
		"waits for it":     `trap 'echo stopping' TERM INT; sh -c "$0" $1`,
		"exits at the end": `trap 'sleep $(($1 * 8))e-1; exit' TERM INT; sh -c "$0" $1 & wait`,
	} {
		for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
			t.Run("the worker gets its own grace period when its script "+name+"/"+s.String(), func(t *testing.T) {
				t.Parallel()
				// $1 is the grace period in seconds. The script and the worker together need more than that.
				const worker = `trap 'sleep $(($0 * 3))e-1; echo cleaned; exit' TERM; echo ready; while :; do sleep 0.02; done`
				clitest.WithGrowingLimit(t, time.Second, func(grace time.Duration) error {
					r := startRun(t, t.Name(), "--addr", addr, "--grace", grace.String(), "--", "sh", "-c", wrapper, worker, fmt.Sprint(grace.Seconds()))
					r.WantLine("ready")
					r.Signal(s)
					if got := r.Wait(); got.Out != "cleaned\n" {
						return fmt.Errorf("stdout %q, want the worker to clean up", got.Out)
					}
					return nil
				})
			})
		}
	}
	t.Run("the worker is killed after the grace period", func(t *testing.T) {
		r := startRun(t, "job", "--addr", addr, "--grace", "100ms", "--",
			"sh", "-c", `sh -c 'trap "" TERM; echo $$; exec sleep 1000'; echo after`)
		worker := r.ReadPID()
		r.Signal(syscall.SIGTERM)
		waitForDeath(t, "the worker", worker)
		r.WantExit(-int(syscall.SIGTERM))
	})
	t.Run("an inherited reader of the output is not killed", func(t *testing.T) {
		cmd := clitest.NewCmd(t, "run", "job", "--addr", addr, "--ttl", "1h", "--", "echo", "logged")
		cmd.Args = append([]string{"bash", "-c", `exec > >(sort); exec "$0" "$@"`, cmd.Path}, cmd.Args[1:]...)
		cmd.Path, cmd.Err = exec.LookPath("bash")
		if out, err := cmd.Output(); err != nil || string(out) != "logged\n" {
			t.Errorf("output %q, %v; want the program's output", out, err)
		}
	})
	t.Run("a script without #! is run by sh", func(t *testing.T) {
		script := filepath.Join(t.TempDir(), "script")
		// If this process wrote the file, its other children could inherit the descriptor, and exec would fail
		// with ETXTBSY.
		clitest.CommandOutput(t, "sh", "-c", `echo 'echo "got $1"; exit 7' >"$0"; chmod +x "$0"`, script)
		r := startRun(t, "job", "--addr", addr, "--", script, "a  b")
		r.WantLine("got a  b")
		r.WantExit(7)
		r = startRun(t, "--shards", "parts", "--count", "1", "--addr", addr, "--", script, "{shard}")
		r.WantLine("got 0")
		r.Signal(syscall.SIGTERM)
		r.WantExit(cli.ExitOK)
	})
	t.Run("SIGTERM ends the wait of --at-least too, and the lease stays held", func(t *testing.T) {
		r := startRun(t, "long", "--addr", addr, "--at-least", "1h", "--", "sh", "-c", "echo ready; exec sleep 1000")
		r.WantLine("ready")
		r.Signal(syscall.SIGTERM)
		r.WantExit(-int(syscall.SIGTERM))
		clitest.Run(t, nil, "acquire", "long", "--addr", addr, "--owner", "another").Want(t, cli.ExitHeld)
	})
	t.Run("exit code 75 of the program is not a conflict", func(t *testing.T) {
		startRun(t, "job", "--addr", addr, "--conflict-exit-code", "0", "--", "sh", "-c", "exit 75").WantExit(75)
	})
	t.Run("a longer --timeout does not lengthen --wait", func(t *testing.T) {
		startRun(t, "job", "--addr", loopback.Addr(t), "--wait", "100ms", "--timeout", "1h", "--", "true").WantExit(cli.ExitUnavailable, "timed out after 100ms")
	})
}
