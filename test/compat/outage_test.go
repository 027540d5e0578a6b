package compat

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
)

// The exit codes of a waiter whose limit has passed.
const (
	exitOutage = 69
	exitHeld   = 75
)

// awaitedLease is the lease of TestBinaries_WaitersReportWhatHappened.
const awaitedLease = "order"

// startWaitingReplica starts a replica that embeds a node and waits for awaitedLease.
func (p *processCluster) startWaitingReplica(id, version string) {
	p.Nodes[id] = process.Start(p.t, exec.Command(programOf(version+"-sharer"),
		"-id", id, "-dir", p.DirOf(id), "-listen", p.Addrs[id], "-founders", p.addrs, "-await", awaitedLease))
}

// startWaitingClients starts the command, which is a Go client, and the Python and TypeScript clients. Each waits for
// awaitedLease, without a limit if limit is 0.
func (p *processCluster) startWaitingClients(limit time.Duration) (command *process.Process, all []*process.Process) {
	const ttl = 15 * time.Second
	command = process.Start(p.t, exec.Command(programOf("current"), "run", awaitedLease, "--wait", limit.String(), "--addr", p.addrs, "--", "true"))
	all = append(all, command)
	for interpreter, program := range map[string]string{"python3": "waiter.py", "node": "waiter.mjs"} {
		cmd := exec.Command(interpreter, programOf(program), awaitedLease, fmt.Sprint(ttl.Milliseconds()), p.addrs)
		if limit > 0 {
			cmd.Env = append(cmd.Environ(), fmt.Sprint("WAIT_MS=", limit.Milliseconds()))
		}
		all = append(all, process.Start(p.t, cmd))
	}
	return command, all
}

func (p *processCluster) awaitQueue(length int) {
	p.t.Helper()
	eventually(p.t, fmt.Sprint(length, " callers wait"), func() bool {
		queue, _ := p.client.Waiters(testContext(p.t), awaitedLease)
		return len(queue) == length
	})
}

func awaitLog(t *testing.T, p *process.Process, text string) {
	t.Helper()
	eventually(t, "a log has "+text, func() bool { return strings.Contains(p.Log(), text) })
}

// Three replicas and a client of each language wait through a rolling upgrade and a loss of the majority. A wait with a limit
// says whether the lease is held or the cluster has failed. A wait without one logs the outage, and gets the lease in the end.
func TestBinaries_WaitersReportWhatHappened(t *testing.T) {
	t.Parallel()
	p := newProcessCluster(t, threeNodes...)
	for _, id := range threeNodes {
		p.start(id, *latestRelease)
	}
	held, err := p.client.Acquire(testContext(t), awaitedLease, "test", time.Hour)
	must(t, err)
	command, patient := p.startWaitingClients(0)
	for _, version := range []string{*latestRelease, "current"} {
		for i, id := range threeNodes {
			p.Stop(id)
			p.startWaitingReplica(id, version)
			if version == "current" {
				i = len(threeNodes) - 1
			}
			p.awaitQueue(len(patient) + i + 1)
		}
	}
	waiting := len(patient) + len(threeNodes)
	waitUpTo := func(limit time.Duration) []*process.Process {
		_, err := fmt.Fprintln(p.Nodes["a"].Stdin, limit)
		must(t, err)
		_, clients := p.startWaitingClients(limit)
		return clients
	}

	for _, client := range waitUpTo(6 * time.Second) {
		client.WantExit(exitHeld)
	}
	awaitLog(t, p.Nodes["a"], "the wait with the limit 6s is held")
	p.awaitQueue(waiting)

	clients := waitUpTo(15 * time.Second)
	p.awaitQueue(waiting + len(clients) + 1)
	logged := map[*process.Process]int{command: len(command.Log()), p.Nodes["a"]: len(p.Nodes["a"].Log())}
	p.Kill("b", "c")
	for _, client := range clients {
		client.WantExit(exitOutage)
	}
	awaitLog(t, p.Nodes["a"], "the wait with the limit 15s is failed")
	awaitLog(t, p.Nodes["a"], "no leader is known, so no lease is granted")
	for _, client := range patient[1:] {
		awaitLog(t, client, `waiting for lease "order"`)
	}
	p.startWaitingReplica("b", "current")
	p.startWaitingReplica("c", "current")
	for waiter, messages := range map[*process.Process][]string{
		command:      {"raftlease: the cluster has no leader or is not responding", "raftlease: cluster is responding again"},
		p.Nodes["a"]: {"no leader is known, so no lease is granted", "a leader is known again"},
	} {
		since := func() string { return waiter.Log()[logged[waiter]:] }
		eventually(t, "a log has "+messages[1], func() bool { return strings.Contains(since(), messages[1]) })
		for _, message := range messages {
			if n := strings.Count(since(), message); n != 1 {
				t.Errorf("%q was logged %d times, want once", message, n)
			}
		}
	}

	p.awaitQueue(waiting)
	must(t, p.client.Release(testContext(t), held))
	for _, client := range patient {
		client.WantExit(0)
	}
	for _, id := range threeNodes {
		awaitLog(t, p.Nodes[id], "the wait with the limit 0s is granted")
	}
}
