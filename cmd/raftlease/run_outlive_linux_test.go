package main

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// scatteredScript starts three processes that ignore SIGTERM, and prints their PIDs. One is in the program's
// process group, one is in its own session, and one is an orphan.
const scatteredScript = `trap '' TERM
sh -c 'exec sleep 1000' & echo $!
setsid sh -c 'echo $$; exec sleep 1000' & 
sleep 0.1
(setsid sh -c '(echo $(exec sh -c "echo \$PPID"); exec sleep 1000) &' &)
exec sleep 1000`

// Whatever happens to the command's processes, all of the program has exited when another owner gets the lease.
func TestRun_NothingOutlivesTheLease(t *testing.T) {
	addr := openSingleNode(t)
	const ttl = 3 * time.Second
	for name, c := range map[string]struct {
		signal syscall.Signal
		keeper bool
		code   int
	}{
		"the command is killed":        {syscall.SIGKILL, false, -int(syscall.SIGKILL)},
		"the keeper is killed":         {syscall.SIGKILL, true, exitLost},
		"the keeper is stopped":        {syscall.SIGSTOP, true, exitLost},
		"the command gets SIGTERM":     {syscall.SIGTERM, false, 128 + 9},
		"only the keeper gets SIGTERM": {syscall.SIGTERM, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			job := strings.ReplaceAll(name, " ", "-")
			r := startCLI(t, "run", job, "--addr", addr, "--ttl", ttl.String(), "--grace", "500ms", "--", "bash", "-c", scatteredScript)
			var all []int
			for range 3 {
				pid := r.readPID()
				all = append(all, pid)
				if !isAlive(pid) {
					t.Fatalf("process %d exited prematurely", pid)
				}
			}
			victim := r.cmd.Process.Pid
			if c.keeper {
				victim = childOf(t, victim)
			}
			if err := syscall.Kill(victim, c.signal); err != nil {
				t.Fatal(err)
			}
			if c.code == 0 { // the keeper ignores the signal
				runCLI(t, nil, "acquire", job, "--addr", addr, "--owner", "next", "--wait", (2*ttl).String()).want(t, exitHeld)
				r.signal(syscall.SIGTERM)
				c.code = 128 + 9
			}
			runCLI(t, nil, "acquire", job, "--addr", addr, "--owner", "next", "--wait", "30s").want(t, exitOK)
			for i, pid := range all {
				if isAlive(pid) {
					t.Errorf("process %d of the program is still running after the next holder acquired the lease", i)
				}
			}
			r.wantExit(c.code)
		})
	}
}
