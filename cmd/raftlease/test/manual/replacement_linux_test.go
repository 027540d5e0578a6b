package manual_test

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

var inspectedBackup = regexp.MustCompile(`(?s)(discarded-\S+).*?log index (\d+)`)

// The directory of a restore drill runs at a founder's address, and the members give up their data. The procedure to
// which the runbook leads brings it back, with larger tokens.
func TestRunbook_UndoingAReplacement(t *testing.T) {
	clitest.SkipIfShort(t, "waits for a restored cluster")
	t.Parallel()
	const heading, logLine = "Undoing a replacement", "kept the lease data"
	if !regexp.MustCompile(`data is old or gone.*backup.md#undoing-a-replacement`).MatchString(readSection(t, "runbook.md", "The cluster")) {
		t.Error("the runbook does not lead to the procedure")
	}
	if !strings.Contains(readSection(t, "backup.md", heading), "`"+logLine+"`") {
		t.Errorf("the procedure does not name the log line %q", logLine)
	}
	save := readSteps(t, "backup.md", "Saving a backup", 2)
	restore := readSteps(t, "backup.md", "Restoring a backup", 3)
	undo := readSteps(t, "backup.md", heading, 2)

	o := newOperator(t, founders...)
	o.supervise("node is ready", founders...)
	o.run("host-1", strings.Join(save, "\n"))
	o.Kill("host-3")
	_, oldToken := o.storeCursor("host-1", "today")
	o.Stop("host-1", "host-2")
	o.empty("host-3")
	o.run("host-3", restore[0])
	o.supervise("joined cluster", "host-3")

	o.supervise(logLine, "host-1", "host-2")
	o.run("host-1", undo[0])
	o.run("host-2", undo[0])
	best, highest := "", 0
	for _, m := range inspectedBackup.FindAllStringSubmatch(o.run("host-1", undo[1]), -1) {
		if index, _ := strconv.Atoi(m[2]); index > highest {
			best, highest = m[1], index
		}
	}
	o.Kill(founders...)
	o.empty(founders...)
	o.run("host-1", strings.Replace(restore[0], "orders.backup", best, 1))
	for _, host := range founders {
		o.run(host, restore[1])
	}
	o.awaitLog("node is ready", founders...)
	o.repeat("host-1", restore[2], "3 of 3 voters are up")
	o.wantCursor("host-1", "today", oldToken)
}

// A copy that is made by the recipe has production's data. If its directory makes the same mistake as the drill's in
// TestRunbook_UndoingAReplacement, production does not yield to it.
func TestOperations_StagingCopy(t *testing.T) {
	clitest.SkipIfShort(t, "waits for a restored cluster")
	t.Parallel()
	recipe := readSteps(t, "backup.md", "Copying a cluster for staging or a drill", 2)
	o := newOperator(t, founders...)
	o.supervise("node is ready", founders...)
	_, oldToken := o.storeCursor("host-1", "yesterday")
	o.run("host-1", readSteps(t, "backup.md", "Saving a backup", 2)[0])
	o.Kill("host-3")
	o.storeCursor("host-1", "today")
	o.Stop("host-1", "host-2")

	o.run("host-3", recipe[0])
	o.empty("host-3")
	o.run("host-3", recipe[1])
	o.Start("host-3", "--cluster", "alone")
	o.awaitLog("node is ready", "host-3")
	o.wantCursor("host-3", "yesterday", oldToken)

	o.supervise("node is ready", "host-1", "host-2")
	o.awaitLog("member is not responding", "host-1", "host-2") // they have met the copy for 10 s
	o.wantCursor("host-1", "today", 0)
	if kept, _ := filepath.Glob(filepath.Join(o.Dir, "*", "discarded-*")); len(kept) > 0 {
		t.Errorf("production has discarded its state: %q", kept)
	}
}
