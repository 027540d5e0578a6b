package run_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// startRun starts "raftlease run" with args. The TTL and the grace period are an hour, unless args sets them.
func startRun(t testing.TB, args ...string) *clitest.Process {
	t.Helper()
	return clitest.Start(t, append([]string{"run", "--ttl", "1h", "--grace", "1h"}, args...)...)
}

// waitForDeath waits until the process has exited.
func waitForDeath(t testing.TB, what string, pid int) {
	t.Helper()
	clitest.WaitUntil(t, what+" has exited", func() bool { return !clitest.IsAlive(pid) })
}

// childOf returns the PID of a child of the process parent, or 0 if there is none. For "raftlease run", the child is
// the keeper process.
func childOf(t testing.TB, parent int) int {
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
	return 0
}

// signalPID sends s to one process. It rejects the PID 0, which would signal the test's own process group.
func signalPID(pid int, s syscall.Signal) error {
	if pid <= 0 {
		return fmt.Errorf("send %v: the process has already exited", s)
	}
	return syscall.Kill(pid, s)
}

// frontPIDExpression is a shell expression with which a program under "raftlease run" finds the PID of the front
// process.
const frontPIDExpression = `$(cut -d" " -f4 /proc/$PPID/stat)`

// keeperKilledMessage is part of the message that the front process prints when its keeper was killed.
const keeperKilledMessage = "the lease-keeper process"
