package commands_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestCommand_Bench(t *testing.T) {
	onTable := map[string]string{"RAFTLEASE_STORE": "sqlite:" + filepath.Join(t.TempDir(), "leases.db")}
	clitest.Run(t, onTable, "sql", "create").Want(t, cli.ExitOK)
	onCluster := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	for name, env := range map[string]map[string]string{"on a table": onTable, "on a cluster": onCluster} {
		t.Run(name, func(t *testing.T) {
			once := []string{"bench", "--workers", "2", "--duration", "1ns", "--ttl", "1h"} // one name for each worker
			if r := clitest.Run(t, env, once...).Want(t, cli.ExitOK); !strings.Contains(r.Out, "\nrenew    6 ") || r.Err != "" {
				t.Errorf("stdout:\n%s\nstderr: %q\nwant 6 renewals, and nothing on stderr", r.Out, r.Err)
			}
			v := clitest.Run(t, env, append(once, "-o", "json")...).Want(t, cli.ExitOK).ParseJSON(t)
			if v["workers"] != 2.0 || v["release"].(map[string]any)["calls"] != 2.0 {
				t.Errorf("as JSON: %v, want 2 workers and 2 releases", v)
			}
			token := clitest.MustAcquire(t, env, "taken/0", "x")
			clitest.Run(t, env, append(once, "--prefix", "taken/")...).Want(t, cli.ExitFailed, "taken/0", "--prefix")
			clitest.Run(t, env, "renew", "taken/0", "--owner", "x", "--token", token, "--ttl", "1h").Want(t, cli.ExitOK)
		})
	}
	t.Run("invalid flags are named", func(t *testing.T) {
		clitest.Run(t, onCluster, "bench", "--workers=-1", "--duration=0", "--prefix=").Want(t, cli.ExitUsage, "--workers", "--duration", "--prefix")
		clitest.Run(t, onCluster, "bench", "--names=3").Want(t, cli.ExitUsage, "--names")
	})
	t.Run("an interrupted run releases its leases", func(t *testing.T) {
		if runtime.GOOS == "windows" {
			t.Skip("no signals")
		}
		holds := func() bool {
			return strings.Contains(clitest.Run(t, onCluster, "ls").Want(t, cli.ExitOK).Out, "raftlease-bench/")
		}
		var out strings.Builder
		cmd := clitest.NewCmd(t, "bench", "--addr", onCluster["RAFTLEASE_ADDR"], "--duration", "1h", "--timeout", "1h", "--ttl", "1h")
		cmd.Stdout = &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		clitest.WaitUntil(t, "the benchmark holds a lease", holds)
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		err := cmd.Wait()
		if left := holds(); left || cmd.ProcessState.ExitCode() != cli.ExitFailed || !strings.Contains(out.String(), "calls/s over") {
			t.Errorf("leases left: %v, %v, stdout:\n%s\nwant none left, exit code 1 and the result", left, err, &out)
		}
	})
}
