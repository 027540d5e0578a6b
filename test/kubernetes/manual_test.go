//go:build linux

package kubernetes

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/manual"
)

const operationsDir = "../../docs/operations/"

const healthy = "3 of 3 voters are up"

var health = manual.Typed("raftlease cluster health")

// TestManual_WorksAsPrinted follows the procedures of docs/operations/kubernetes.md. It fails if that page has a block
// that it neither runs nor skips with a reason.
func TestManual_WorksAsPrinted(t *testing.T) {
	if lab == nil {
		t.Skip(skipReason)
	}
	t.Parallel()
	page := manual.Read(t, operationsDir+"kubernetes.md")
	page.Skip(page.Section(t, "Running the command", 3)[2], "kubectl exec needs a real kubelet")
	page.Skip(page.Section(t, "A backup every night", 1)[0], "the lab has no addresses for Services; test/external/manifests checks the manifest")
	page.Skip(page.Section(t, "Fetching kept backups", 1)[0], "kubectl debug and kubectl exec need a real kubelet")
	scenarios := []struct {
		name, kind string
		run        func(*terminal)
	}{
		{"DeadMachines", deployment, declareMachinesDead},
		{"DestroyedVolumes", statefulSet, giveUpVolumes},
		{"Staging", deployment, restoreIntoStaging},
		{"Rotation", deployment, rotateSecret},
		{"Drain", deployment, drainAndSpread},
	}
	var passed atomic.Int32
	t.Cleanup(func() { // after the parallel subtests, of which -run may have selected only some
		if err := page.CheckComplete(); err != nil && int(passed.Load()) == len(scenarios) {
			t.Error(err)
		}
	})
	for _, c := range scenarios {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			term := newTerminal(newSite(t, c.kind, 3), page)
			for _, b := range term.section("Install", 2) {
				term.Run(b)
			}
			term.replicas = 3
			term.settle()
			term.forwardPort()
			term.Repeat(term.section("Running the command", 3)[1], healthy)
			c.run(term)
			passed.Add(1)
		})
	}
}

// The rehearsal for hosts leaves the blocks with kubectl to the lab, which knows those of two pages.
func TestManual_HasNoOtherKubectlSteps(t *testing.T) {
	paths, err := filepath.Glob(operationsDir + "*.md")
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, path := range paths {
		for _, b := range manual.Read(t, path).Blocks {
			if filepath.Base(path) != "kubernetes.md" && strings.Contains(b.Text, "kubectl ") {
				found = append(found, b.String())
			}
		}
	}
	if want := deleteRecordStep(t).String(); len(found) != 1 || found[0] != want {
		t.Errorf("outside kubernetes.md, the blocks %q have kubectl, and the lab runs only %s", found, want)
	}
}

func deleteRecordStep(t *testing.T) manual.Block {
	return manual.Read(t, operationsDir+"backup.md").Section(t, "Deleting the cluster record", 2)[0]
}

// Two rotations keep the cluster and its data, and lock out the credentials from before each.
func rotateSecret(term *terminal) {
	before, checkStateKept := term.settle(), term.markState()
	steps := term.section("Rotating the secret", 3)
	term.Fail(steps[1]) // without the file of step 1, the secret must stay as it is
	for range 2 {
		term.Do("(umask 077; raftlease secret --client billing >before.client)")
		term.Run(steps[0])
		term.Run(steps[1])
		term.settle()
		term.Do("(umask 077; raftlease secret --client billing --secret-file new.secret >after.client)")
		term.forwardPort()
		term.Do("raftlease ls --secret-file before.client && raftlease ls --secret-file after.client")
		term.Run(steps[2])
		term.assertSameCluster(before, term.settle())
		term.forwardPort()
		term.Repeat(health, healthy)
		term.Do("raftlease ls --secret-file after.client")
		term.Fail(manual.Typed("raftlease ls --secret-file before.client"), "secret")
	}
	checkStateKept()
}

// After the steps, every machine has a vote again. That fails if the drained one stays cordoned.
func drainAndSpread(term *terminal) {
	before := term.settle()
	machine, steps := term.machine(before.leader).name, term.section("Drains and autoscaling", 2)
	term.Run(steps[0].With("MACHINE", machine))
	term.settle()
	term.Run(steps[1].With("MACHINE", machine))
	term.Run(term.section("Machines and zones", 1)[0])
	after := term.settle()
	term.assertSameCluster(before, after)
	if n := countDistinct(after.voters, func(p *pod) string { return p.Spec.NodeName }); n != 3 {
		term.t.Errorf("the voters are on %d machines", n)
	}
}

// restore follows "Backup and restore". It calls beforePod once the replicas have stopped.
func (term *terminal) restore(beforePod func()) {
	term.t.Helper()
	steps := term.section("Backup and restore", 5)
	term.Run(steps[0])
	// The lab can mount volumes only below /var.
	term.Do(`sed -i 's/LONGEST_TTL/6s/; s|\([= ]\)/data|\1/var/data|' deploy/kubernetes/restore/pod.yaml`)
	term.Run(steps[1])
	if term.kind == statefulSet {
		term.Run(steps[2])
		term.createVolumes(3)
	}
	beforePod()
	term.Run(steps[3])
	term.Run(steps[4])
	term.forwardPort()
}

// restoreKeptBackup restores the backup that the only surviving pod has kept.
func (term *terminal) restoreKeptBackup(survivor *pod) {
	term.t.Helper()
	term.fetchKeptBackups(survivor)
	term.Do("cp discarded-*.backup orders.backup")
	term.restore(func() {})
	term.settle()
	term.Run(manual.Typed("raftlease jobs show shipping"), "paused")
}

// pauseJob pauses a job, and returns the voters when the first of them has received the pause.
func (term *terminal) pauseJob() (voters []*pod) {
	term.t.Helper()
	term.Do("raftlease jobs pause shipping")
	term.awaitPoller()
	return term.settle().voters
}

// Two of three machines die. The new cluster has lost the pause of a job, and the steps bring it back.
func declareMachinesDead(term *terminal) {
	voters, steps := term.pauseJob(), term.section("Declaring a machine dead", 3)
	dead := []*machine{term.machine(voters[1]), term.machine(voters[2])}
	term.powerOff(dead...)
	for _, m := range dead {
		term.Run(steps[0].With("MACHINE", m.name))
	}
	term.settle()
	term.forwardPort()
	term.Repeat(steps[1], "lease data was lost")
	term.restoreKeptBackup(voters[0])

	term.powerOn(dead...)
	for _, m := range dead {
		term.Run(steps[2].With("MACHINE", m.name))
	}
	term.Run(term.section("Machines and zones", 1)[0])
	term.settle()
	term.forwardPort()
	term.Run(manual.Typed("raftlease jobs show shipping"), "paused")
}

// Two of a StatefulSet's three volumes are destroyed together with their machines, whose pods still use the claims.
func giveUpVolumes(term *terminal) {
	voters := term.pauseJob()
	term.powerOff(term.machine(voters[1]), term.machine(voters[2]))
	term.createVolumes(3)
	for _, p := range voters[1:] {
		term.Run(term.section("Giving up destroyed volumes", 1)[0].With("POD", p.Metadata.Name))
		term.Run(term.section("Declaring a machine dead", 3)[0].With("MACHINE", term.machine(p).name))
	}
	term.settle()
	term.forwardPort()
	term.Repeat(health, "lease data was lost")
	term.restoreKeptBackup(voters[0])
}

// Staging gets a copy. A damaged file stops the procedure at its first step, and the pod's step can be repeated.
func restoreIntoStaging(term *terminal) {
	term.Do("raftlease jobs pause shipping && raftlease snapshot save staging.backup && raftlease jobs resume shipping")
	term.Do("sed -i 's/LONGEST_TTL/&, --copy/' deploy/kubernetes/restore/pod.yaml")
	steps := term.section("Backup and restore", 5)
	term.Do("head -c 100 staging.backup >orders.backup")
	term.Fail(steps[0])

	term.Do("cp staging.backup orders.backup")
	term.restore(func() {
		term.Run(deleteRecordStep(term.t))
		term.Fail(steps[3].With("<orders.backup", "</dev/null", "--timeout=10m", "--timeout=5s"), "timed out")
	})
	term.Run(manual.Typed("raftlease jobs show poller"), "paused")
	term.Do("raftlease jobs resume poller")
	term.settle()
	term.Run(manual.Typed("raftlease jobs show shipping"), "paused")
}
