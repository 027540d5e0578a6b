package manual_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

var stepCommand = regexp.MustCompile(`(?m)(?:^|; |&& |\(|-- /)raftlease ([^|>;)&\n]*)`)

// Every command in a procedure exists and accepts its flags, also where no test can run it.
func TestOperations_StepsParse(t *testing.T) {
	found := 0
	for path, text := range readDocuments(t) {
		if !strings.HasPrefix(path, operationsDir) {
			continue
		}
		for _, m := range stepCommand.FindAllStringSubmatch(strings.Join(stepsIn(text), "\n"), -1) {
			found++
			cmd, args, err := clitest.NewRoot().Find(strings.Fields(m[1]))
			if err == nil {
				err = cmd.ParseFlags(args)
			}
			if err != nil || !cmd.HasParent() {
				t.Errorf("%s: raftlease %s: no such command or flag: %v", path, m[1], err)
			}
		}
	}
	if found < 50 {
		t.Errorf("found only %d commands", found)
	}
}

// The page on deployment installs a node with the commands of the unit's header.
func TestOperations_InstallMatchesTheUnit(t *testing.T) {
	o := newOperator(t, "host-1")
	header := o.run("host-1", `sed -n 's/^#   //p' `+unitPath)
	if install := readSteps(t, "deployment.md", "Starting three hosts", 3)[1]; install+"\n" != header {
		t.Errorf("the page has:\n%s\nthe unit has:\n%s", install, header)
	}
}

// One cluster goes through the procedures on membership, and keeps its data.
func TestOperations_Membership(t *testing.T) {
	clitest.SkipIfShort(t, "restarts processes many times")
	t.Parallel()
	const page, healthy = "membership.md", "3 of 3 voters are up"
	o := newOperator(t, "host-1", "host-2", "host-3", "host-4")
	o.supervise("node is ready", founders...)
	o.storeCursor("host-1", "today")

	restart := readSteps(t, page, "Restarting nodes", 2)
	for _, host := range founders {
		o.repeat(host, restart[0], healthy)
		o.run(host, restart[1])
	}

	o.supervise("node is ready", "host-4")
	o.repeat("host-1", readSteps(t, page, "Adding a node", 1)[0], "standbys: host-4")

	change := readSteps(t, page, "Changing the founders", 2)
	for _, host := range append(founders[:3:3], "host-4") {
		o.run(host, change[0])
	}
	o.repeat("host-1", change[1], "voters: host-1, host-2, host-4; standbys: host-3")

	remove := readSteps(t, page, "Removing a node", 2)
	o.run("host-3", remove[0])
	o.run("host-1", remove[1])
	o.repeat("host-1", change[1], "voters: host-1, host-2, host-4; leader")

	replace := readSteps(t, page, "Replacing a disk", 2)
	o.empty("host-2")
	o.run("host-2", replace[0])
	o.repeat("host-2", replace[1], healthy)
	o.wantCursor("host-2", "today", 0)
}

func TestOperations_ChangingTheLogStore(t *testing.T) {
	clitest.SkipIfShort(t, "restarts processes")
	t.Parallel()
	steps := readSteps(t, "log-store.md", "Changing the log store", 2)
	o := newOperator(t, founders...)
	o.supervise("node is ready", founders...)
	o.storeCursor("host-1", "today")
	for _, host := range founders {
		o.run(host, steps[0])
		o.repeat(host, steps[1], "3 of 3 voters are up")
	}
	o.wantCursor("host-1", "today", 0)
}

func TestOperations_RecoveringFromALostMajority(t *testing.T) {
	clitest.SkipIfShort(t, "waits for a recovered cluster")
	t.Parallel()
	steps := readSteps(t, "backup.md", "Recovering from a lost majority", 3)
	o := newOperator(t, founders...)
	o.supervise("node is ready", founders...)
	_, oldToken := o.storeCursor("host-1", "today")
	o.repeat("host-1", "raftlease get cursor --stale", "today")
	o.Kill("host-2", "host-3")
	o.Wipe("host-2")
	o.Wipe("host-3")

	o.run("host-1", steps[0])
	o.run("host-1", "echo y | "+steps[1])
	for _, host := range founders {
		o.run(host, steps[2])
	}
	o.repeat("host-1", "raftlease cluster health", "3 of 3 voters are up")
	o.wantCursor("host-1", "today", oldToken)
}
