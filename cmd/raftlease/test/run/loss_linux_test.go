package run_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// A holder learns of a break or a handover only when it renews, so these tests need a short TTL. Some keep a grace
// period of an hour, to show that SIGKILL is caused by the lease's deadline and not by the grace period.
// TestProgram_StopsBeforeTheDeadline checks the exact times.

// checkGotSIGTERM returns an error unless the output shows that the script received SIGTERM.
func checkGotSIGTERM(got clitest.Result) error {
	if !strings.Contains(got.Out, "term\n") {
		return fmt.Errorf("the program did not report SIGTERM; stdout %q, stderr %q", got.Out, got.Err)
	}
	return nil
}

// wantPIDsDead fails the test if any number in text is the PID of a running process.
func wantPIDsDead(t *testing.T, text string) {
	t.Helper()
	for word := range strings.FieldsSeq(text) {
		if pid, err := strconv.Atoi(word); err == nil && clitest.IsAlive(pid) {
			t.Errorf("process %d of the program has outlived the command", pid)
		}
	}
}

// Case 30 (G4): an operator breaks the lease. The program gets SIGTERM and then SIGKILL, and no process of its
// group survives. The --on-lost command runs after that.
func TestRun_StopsProgramWhenLeaseIsBroken(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	clitest.WithGrowingLimit(t, 3*time.Second, func(ttl time.Duration) error {
		job, onLost := "job-"+ttl.String(), filepath.Join(t.TempDir(), "on-lost")
		r := startRun(t, job, "--addr", addr, "--ttl", ttl.String(), "--on-lost", "sh "+onLost, "--", "sh", "-c", ignoreTermScript)
		child := r.ReadLine()
		if err := os.WriteFile(onLost, []byte("kill -0 "+child+" 2>/dev/null && echo too early || echo on-lost"), 0o600); err != nil {
			t.Fatal(err)
		}
		breakErr := clitest.Run(t, nil, "--addr", addr, "cluster", "break", job, "--yes").CheckExit(cli.ExitOK)
		got := r.Wait()
		wantPIDsDead(t, child)
		if err := errors.Join(breakErr, got.CheckExit(cli.ExitLost, "broken"), checkGotSIGTERM(got)); err != nil {
			return err
		}
		if !strings.HasSuffix(got.Out, "term\non-lost\n") {
			t.Errorf("stdout %q, want --on-lost to run once, after the program has exited", got.Out)
		}
		return nil
	})
}

// Case 30 (G4): the cluster stops responding. The local clock stops the program.
func TestRun_StopsProgramWhenClusterIsUnreachable(t *testing.T) {
	clitest.SkipIfShort(t, "waits for the lease to expire")
	t.Parallel()
	clitest.WithGrowingLimit(t, 3*time.Second, func(ttl time.Duration) error {
		addr, node := clitest.StartNode(t)
		r := startRun(t, "job", "--addr", addr, "--ttl", ttl.String(), "--", "sh", "-c", ignoreTermScript)
		child := r.ReadLine()
		node.Freeze()
		got := r.Wait().Want(t, cli.ExitLost)
		wantPIDsDead(t, child)
		return errors.Join(got.CheckExit(cli.ExitLost, "expired", "jeopardy"), checkGotSIGTERM(got))
	})
}

func TestRun_HandsOver(t *testing.T) {
	clitest.SkipIfShort(t, "starts several commands")
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	clitest.MustAcquire(t, env, "job", "a")
	clitest.Run(t, env, "handover", "job", "--to", "b").Want(t, cli.ExitUsage, "waiting for this lease")

	for name, c := range map[string]struct {
		script string
		code   int
	}{
		"the program exits":       {`trap 'echo term; exit 4' TERM; echo ready; while :; do sleep 0.02; done`, 4},
		"the program gets killed": {ignoreTermScript, 128 + 9},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.WithGrowingLimit(t, 3*time.Second, func(ttl time.Duration) error {
				job := fmt.Sprint("job-", c.code, "-", ttl)
				a := startRun(t, job, "--addr", addr, "--ttl", ttl.String(), "--grace", (ttl / 3).String(), "--", "sh", "-c", c.script)
				a.ReadLine()
				b := startRun(t, job, "--addr", addr, "--owner", "b", "--", "sh", "-c", "echo $RAFTLEASE_TOKEN; exec sleep 1000")
				clitest.WaitUntil(t, "b waits", func() bool { return clitest.CountWaiters(t, addr, job, "b/") > 0 || a.HasExited() })
				handover := clitest.Run(t, env, "handover", job, "--to", "b", "--wait", "1h", "-o", "json")
				got, token := a.Wait(), b.ReadLine()
				b.Signal(syscall.SIGTERM)
				b.WantExit(-int(syscall.SIGTERM))
				if err := errors.Join(got.CheckExit(c.code, `handed over to "b/`), checkGotSIGTERM(got)); err != nil {
					return err
				}
				if v := handover.Want(t, cli.ExitOK).ParseJSON(t); !strings.HasPrefix(fmt.Sprint(v["owner"]), "b/") || fmt.Sprintf("%.0f", v["token"]) != token {
					t.Errorf("handover: %v, want the token of b", v)
				}
				return nil
			})
		})
	}
}
