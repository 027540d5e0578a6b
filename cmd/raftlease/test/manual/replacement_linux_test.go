package manual_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/poll"
	"github.com/raftlease/raftlease/test/process"
)

// operator runs commands from the pages in docs/operations against a cluster of processes.
type operator struct {
	*process.Cluster
	t *testing.T
}

// find returns the first group of pattern in a page.
func (o operator) find(page, pattern string) string {
	o.t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(readDocuments(o.t)["../../../../docs/operations/"+page])
	if m == nil {
		o.t.Fatalf("%s lacks %s", page, pattern)
	}
	return m[1]
}

// run runs a command line as on the host of node id, and returns its output.
func (o operator) run(id, line string) string {
	o.t.Helper()
	cmd := exec.Command("bash", "-ec", `raftlease() { "$0" "$@"; }; `+strings.ReplaceAll(line, "/var/lib/raftlease", `"$1"`), o.Program, o.DirOf(id))
	cmd.Dir, cmd.Env = o.Dir, append(o.Command().Env, "RAFTLEASE_ADDR="+o.Addrs[id], "RAFTLEASE_TIMEOUT=2m")
	out, err := cmd.CombinedOutput()
	if err != nil {
		o.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

// supervise starts nodes, and restarts those that exit, until the log of each has the text want.
func (o operator) supervise(want string, ids ...string) {
	o.t.Helper()
	for _, id := range ids {
		o.Start(id)
	}
	for _, id := range ids {
		poll.Every(50*time.Millisecond, 3*time.Minute)(o.t, "node "+id+" logs "+want, func() bool {
			if o.Nodes[id].Exited() {
				o.Start(id)
			}
			return strings.Contains(o.Nodes[id].Log(), want)
		})
	}
}

// storeCursor replaces the data of a lease. It returns the record from before, and the token of the write.
func (o operator) storeCursor(data string) (before lease.Record, token uint64) {
	o.t.Helper()
	c, err := client.Dial(o.Addrs["a"], o.Addrs["b"])
	if err != nil {
		o.t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(o.t.Context(), 2*time.Minute)
	defer cancel()
	before, err = c.Get(ctx, "cursor")
	if err != nil && !errors.Is(err, lease.ErrNotFound) {
		o.t.Fatal(err)
	}
	clitest.WaitUntil(o.t, "the cursor is stored", func() bool {
		g, err := c.Acquire(ctx, "cursor", "owner", 30*time.Second)
		token = g.Token
		return err == nil && c.Put(ctx, g, []byte(data)) == nil
	})
	return before, token
}

// The directory of a restore drill runs at a founder's address, and the members give up their data. The procedure to
// which the runbook leads brings it back, with larger tokens.
func TestRunbook_UndoingAReplacement(t *testing.T) {
	clitest.SkipIfShort(t, "waits for a restored cluster")
	t.Parallel()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	all := []string{"a", "b", "c"}
	o := operator{process.NewCluster(t, program, all...), t}
	o.Env = []string{clitest.RunMainVariable + "=1"}
	o.find("runbook.md", `data is old or gone.*(backup.md#undoing-a-replacement)`)
	step := func(start string) string {
		return o.find("backup.md", "(?s)## Undoing a replacement.*?`("+start+"[^`]*)`")
	}
	empty := o.find("deployment.md", `(?m)^    (mv .*)`)
	restore := o.find("backup.md", `(?m)^\$ (raftlease snapshot restore .* --wait) `) + " 30s" // the longest TTL in use

	o.supervise("node is ready", all...)
	o.run("a", o.find("backup.md", `(?m)^\$ (raftlease snapshot save .*)`))
	o.Kill("c")
	_, oldToken := o.storeCursor("today")
	o.Stop("a", "b")
	o.run("c", empty+"; "+restore)
	o.supervise("joined cluster", "c")

	o.supervise(step("kept the lease data"), "a", "b")
	o.run("a", step("cp "))
	o.run("b", step("cp "))
	files, _ := filepath.Glob(filepath.Join(o.Dir, "discarded-*"))
	best, highest := "", 0
	for _, file := range files {
		summary := o.run("a", strings.Replace(step("raftlease snapshot inspect"), "FILE", filepath.Base(file), 1))
		if index, _ := strconv.Atoi(regexp.MustCompile(`log index (\d+)`).FindStringSubmatch(summary)[1]); index > highest {
			best, highest = filepath.Base(file), index
		}
	}
	o.Kill(all...)
	for _, id := range all {
		o.run(id, empty)
	}
	o.run("a", strings.Replace(restore, "orders.backup", best, 1))
	o.supervise("node is ready", all...)
	if r, token := o.storeCursor("tomorrow"); string(r.Data) != "today" || token <= oldToken {
		t.Errorf("got the data %q and token %d, want today's data and a token above %d", r.Data, token, oldToken)
	}
}
