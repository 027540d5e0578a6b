//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// copiedGateCommit is the last commit whose example had a gate for users to copy.
const copiedGateCommit = "e4bd3fd2"

// Each kind of replica forwards to the other, is refused by it, and takes over from it.
func TestReplicas_BesideACopiedGate(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: builds an earlier example, and starts processes")
	}
	t.Parallel()
	program := buildCopiedGate(t)
	d := newDeployment(t, "postgres")
	copied, imported := d.replicas[:2], d.replicas[2:]
	for _, r := range copied {
		r.program = program
	}
	d.start(copied...)
	d.awaitActive(copied)
	d.start(imported...)

	takeOver := event{name: "the package takes over", isOrderly: true, inject: func(d *deployment, _ *replica, moved func()) {
		d.stop(copied...)
		moved()
		d.start(copied...)
	}}
	finish := event{name: "the rollout finishes", isOrderly: true, inject: func(d *deployment, holder *replica, moved func()) {
		for _, r := range append(d.others(holder), holder) {
			d.stop(r)
			r.program = ""
			d.start(r)
		}
		moved()
	}}
	d.runUnderLoad([]event{takeOver, eventsNamed(t, "a switchover by SIGHUP")[0], finish})
}

// buildCopiedGate builds the example of copiedGateCommit with today's library, as a user who has kept the
// copy does. The tests in test/compat check that the libraries of two releases work together.
func buildCopiedGate(t *testing.T) (program string) {
	dir := t.TempDir()
	var files []string
	for _, name := range []string{"gate.go", "main.go", "store.go", "tickets.go"} {
		source, err := exec.Command("git", "show", copiedGateCommit+":examples/standby/"+name).Output()
		skipIfMissing(t, "a git checkout with commit "+copiedGateCommit, err)
		files = append(files, filepath.Join(dir, name))
		if err := os.WriteFile(filepath.Join(dir, name), source, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return buildProgram(t, files...)
}
