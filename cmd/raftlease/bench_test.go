package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestCommand_Bench(t *testing.T) {
	onTable := map[string]string{"RAFTLEASE_STORE": "sqlite:" + filepath.Join(t.TempDir(), "leases.db")}
	command(t, onTable, "sql", "create").want(t, exitDone)
	onCluster := map[string]string{"RAFTLEASE_ADDR": oneNode(t)}
	for name, env := range map[string]map[string]string{"on a table": onTable, "on a cluster": onCluster} {
		t.Run(name, func(t *testing.T) {
			once := []string{"bench", "--workers", "2", "--duration", "1ns"} // one name for each worker
			if r := command(t, env, once...).want(t, exitDone); !strings.Contains(r.out, "\nrenew    6 ") || r.err != "" {
				t.Errorf("stdout:\n%s\nstderr: %q\nwant 6 renewals, and nothing on stderr", r.out, r.err)
			}
			v := command(t, env, append(once, "-o", "json")...).want(t, exitDone).json(t)
			if v["workers"] != 2.0 || v["release"].(map[string]any)["calls"] != 2.0 {
				t.Errorf("as JSON: %v, want 2 workers and 2 releases", v)
			}
			token := acquire(t, env, "taken/0", "x")
			command(t, env, append(once, "--prefix", "taken/")...).want(t, exitFailed, "taken/0", "--prefix")
			command(t, env, "renew", "taken/0", "--owner", "x", "--token", token, "--ttl", "1h").want(t, exitDone)
		})
	}
	t.Run("faults of the command line are named", func(t *testing.T) {
		command(t, onCluster, "bench", "--workers=-1", "--duration=0", "--prefix=").want(t, exitUsage, "--workers", "--duration", "--prefix")
		command(t, onCluster, "bench", "--names=3").want(t, exitUsage, "--names")
	})
	t.Run("an interrupted run releases its leases", func(t *testing.T) {
		if runtime.GOOS == "windows" {
			t.Skip("no signals")
		}
		holds := func() bool {
			return strings.Contains(command(t, onCluster, "ls").want(t, exitDone).out, "raftlease-bench/")
		}
		var out strings.Builder
		cmd := start(t, "bench", "--addr", onCluster["RAFTLEASE_ADDR"], "--duration", "1m", "--ttl", "1h")
		cmd.Stdout = &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		for began := time.Now(); !holds() && time.Since(began) < patience; {
			runtime.Gosched()
		}
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		err := cmd.Wait()
		if left := holds(); left || cmd.ProcessState.ExitCode() != exitFailed || !strings.Contains(out.String(), "calls/s over") {
			t.Errorf("leases left: %v, %v, stdout:\n%s\nwant none left, exit code 1 and the result", left, err, &out)
		}
	})
}
