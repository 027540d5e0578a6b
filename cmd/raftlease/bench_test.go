package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestCommand_Bench(t *testing.T) {
	onTable := map[string]string{"RAFTLEASE_STORE": "sqlite:" + filepath.Join(t.TempDir(), "leases.db")}
	runCLI(t, onTable, "sql", "create").want(t, exitOK)
	onCluster := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	for name, env := range map[string]map[string]string{"on a table": onTable, "on a cluster": onCluster} {
		t.Run(name, func(t *testing.T) {
			once := []string{"bench", "--workers", "2", "--duration", "1ns", "--ttl", "1h"} // one name for each worker
			if r := runCLI(t, env, once...).want(t, exitOK); !strings.Contains(r.out, "\nrenew    6 ") || r.err != "" {
				t.Errorf("stdout:\n%s\nstderr: %q\nwant 6 renewals, and nothing on stderr", r.out, r.err)
			}
			v := runCLI(t, env, append(once, "-o", "json")...).want(t, exitOK).parseJSON(t)
			if v["workers"] != 2.0 || v["release"].(map[string]any)["calls"] != 2.0 {
				t.Errorf("as JSON: %v, want 2 workers and 2 releases", v)
			}
			token := mustAcquire(t, env, "taken/0", "x")
			runCLI(t, env, append(once, "--prefix", "taken/")...).want(t, exitFailed, "taken/0", "--prefix")
			runCLI(t, env, "renew", "taken/0", "--owner", "x", "--token", token, "--ttl", "1h").want(t, exitOK)
		})
	}
	t.Run("invalid flags are named", func(t *testing.T) {
		runCLI(t, onCluster, "bench", "--workers=-1", "--duration=0", "--prefix=").want(t, exitUsage, "--workers", "--duration", "--prefix")
		runCLI(t, onCluster, "bench", "--names=3").want(t, exitUsage, "--names")
	})
	t.Run("an interrupted run releases its leases", func(t *testing.T) {
		if runtime.GOOS == "windows" {
			t.Skip("no signals")
		}
		holds := func() bool {
			return strings.Contains(runCLI(t, onCluster, "ls").want(t, exitOK).out, "raftlease-bench/")
		}
		var out strings.Builder
		cmd := newProcess(t, "bench", "--addr", onCluster["RAFTLEASE_ADDR"], "--duration", "1h", "--timeout", "1h", "--ttl", "1h")
		cmd.Stdout = &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		waitUntil(t, "the benchmark holds a lease", holds)
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		err := cmd.Wait()
		if left := holds(); left || cmd.ProcessState.ExitCode() != exitFailed || !strings.Contains(out.String(), "calls/s over") {
			t.Errorf("leases left: %v, %v, stdout:\n%s\nwant none left, exit code 1 and the result", left, err, &out)
		}
	})
}
