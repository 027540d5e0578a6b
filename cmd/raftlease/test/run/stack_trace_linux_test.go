package run_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/jobs"
)

const (
	failingNodeJob = `function dial() {
  throw Object.assign(new Error("no such order"), {rows: Array.from({length: 50}, (_, id) => ({id, password: "hunter2"}))})
}
try { dial() } catch (cause) { throw new Error("import failed", {cause}) }`

	failingJavaJob = `public class Job {
  static int parse(int depth) { return depth == 0 ? Integer.parseInt("no such order") : parse(depth - 1); }
  public static void main(String[] args) {
    try { parse(900); } catch (Exception e) { throw new IllegalStateException("import failed", e); }
  }
}`

	failingGoJob = `package main
func parse(depth int) { if depth == 0 { panic("no such order") }
	parse(depth - 1) }
func main() { parse(200) }`
)

func TestRunCron_RecordsTheMessageAndPlaceOfAStackTrace(t *testing.T) {
	clitest.SkipIfShort(t, "needs Node.js and Java")
	t.Parallel()
	for _, c := range []struct {
		file, source string
		command      []string
	}{
		{"job.js", failingNodeJob, []string{"node"}},
		{"Job.java", failingJavaJob, []string{"java"}},
		{"job.go", failingGoJob, []string{"go", "run"}},
	} {
		t.Run(c.file, func(t *testing.T) {
			if _, err := exec.LookPath(c.command[0]); err != nil && os.Getenv("CI") == "" {
				t.Skip(err)
			}
			path, storeFlags := filepath.Join(t.TempDir(), c.file), clitest.SQLiteFlags(t)
			if err := os.WriteFile(path, []byte(c.source), 0o600); err != nil {
				t.Fatal(err)
			}
			startRun(t, slices.Concat([]string{"job", "--cron", "@yearly", "--record-stderr"}, storeFlags, []string{"--"}, c.command, []string{path})...)
			clitest.AwaitJobs(t, storeFlags, "job")
			clitest.RunJobs(t, storeFlags, "trigger", "job", "--wait", "1h").Want(t, cli.ExitFailed)
			job, err := jobs.Get(t.Context(), clitest.OpenStore(t, storeFlags), "job")
			if err != nil {
				t.Fatal(err)
			}
			got := job.LastFailure.Error
			if !strings.Contains(got, "no such order") || !strings.Contains(got, "… at "+c.file+":2") || strings.Contains(got, "hunter2") {
				t.Errorf("the recorded error is %q, want the message, line 2 and no password", got)
			}
		})
	}
}
