package main

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// scattered starts processes that do not stop on TERM: one in the group of the
// program, one in a session of its own, and one whose parents have ended. It tells
// their numbers.
const scattered = `trap '' TERM
sh -c 'exec sleep 1000' & echo $!
setsid sh -c 'echo $$; exec sleep 1000' & 
sleep 0.1
(setsid sh -c '(echo $(exec sh -c "echo \$PPID"); exec sleep 1000) &' &)
exec sleep 1000`

// keeperOf returns the child of a process.
func keeperOf(t testing.TB, parent int) int {
	t.Helper()
	entries, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		stat, err := os.ReadFile("/proc/" + e.Name() + "/stat")
		var pid, ppid int
		var state string
		if _, after, ok := strings.Cut(string(stat), ") "); err == nil && ok {
			fmt.Sscan(after, &state, &ppid)
			fmt.Sscan(e.Name(), &pid)
		}
		if pid > 0 && ppid == parent {
			return pid
		}
	}
	t.Fatalf("process %d has no child", parent)
	return 0
}

// Whatever happens to the processes of the command, nothing of the program is left
// when another owner gets the lease.
func TestRun_NothingOutlivesTheLease(t *testing.T) {
	addr := oneNode(t)
	const ttl = 3 * time.Second
	for name, c := range map[string]struct {
		signal syscall.Signal
		keeper bool
		code   int
	}{
		"the command is killed":           {syscall.SIGKILL, false, -int(syscall.SIGKILL)},
		"the keeper is killed":            {syscall.SIGKILL, true, exitLost},
		"the keeper is stopped":           {syscall.SIGSTOP, true, exitLost},
		"the command is told to end":      {syscall.SIGTERM, false, 128 + 9},
		"the keeper alone is told to end": {syscall.SIGTERM, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			job := strings.ReplaceAll(name, " ", "-")
			r := background(t, "run", job, "--addr", addr, "--ttl", ttl.String(), "--grace", "500ms", "--", "bash", "-c", scattered)
			var all []int
			for range 3 {
				pid := r.process()
				if all = append(all, pid); !alive(pid) {
					t.Fatalf("process %d has ended by itself", pid)
				}
			}
			victim := r.cmd.Process.Pid
			if c.keeper {
				victim = keeperOf(t, victim)
			}
			if err := syscall.Kill(victim, c.signal); err != nil {
				t.Fatal(err)
			}
			if c.code == 0 { // it pays no heed
				command(t, nil, "acquire", job, "--addr", addr, "--owner", "next", "--wait", (2*ttl).String()).want(t, exitHeld)
				r.signal(syscall.SIGTERM)
				c.code = 128 + 9
			}
			command(t, nil, "acquire", job, "--addr", addr, "--owner", "next", "--wait", "30s").want(t, exitDone)
			for i, pid := range all {
				if alive(pid) {
					t.Errorf("process %d of the program works beside the next holder", i)
				}
			}
			r.ends(c.code)
		})
	}
}
