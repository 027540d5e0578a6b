package features

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
)

var buildCommand = sync.OnceValues(func() (string, error) { return process.BuildIn(sharedDir) })

// commandFeatures times whole processes. In a command line, BACKUP stands for a backup file and NEW for a new path.
func commandFeatures() (features []feature) {
	for _, c := range [][2]string{
		{"version", "version"}, {"acquire", "acquire key --owner owner"}, {"get", "get key/1"}, {"status", "cluster status"}, {"why", "why job/7"},
		{"jobs", "jobs"}, {"jobs-show", "jobs show job/7"}, {"jobs-pause", "jobs pause job/7"}, {"run", "run key -- true"},
		{"ls", "ls"}, {"ls-json", "ls -o json"}, {"history", "history"},
		{"snapshot-save", "snapshot save NEW"}, {"snapshot-inspect", "snapshot inspect BACKUP"}, {"snapshot-restore", "snapshot restore BACKUP --dir NEW --wait 1h"},
	} {
		features = append(features, feature{"command-" + c[0], "leases, and half as many jobs", from(100), []string{viaCommand}, func(t *target, size int) operation {
			t.hold("key/", size)
			t.startJobs("job/", size/2, nil)()
			backup := filepath.Join(t.TempDir(), "backup")
			t.command("snapshot", "save", backup)
			return func() time.Duration {
				paths, args := strings.NewReplacer("BACKUP", backup, "NEW", filepath.Join(t.TempDir(), "new")), strings.Fields(c[1])
				for i := range args {
					args[i] = paths.Replace(args[i])
				}
				return timed(func() { t.command(args...) })()
			}
		}})
	}
	// No row is old enough to be pruned, so this times the search for them. BenchmarkRetention times their deletion.
	for _, c := range [][2]string{{"sql-check", "sql check"}, {"sql-prune", "sql prune --older-than 1h"}} {
		features = append(features, feature{"command-" + c[0], "released rows", from(100), []string{viaSQLite}, func(t *target, size int) operation {
			t.leaveReleased(size)
			t.command("version") // builds the command
			return timed(func() { t.command(strings.Fields(c[1])...) })
		}})
	}
	return features
}

// command runs the command on the target's store, and returns its output.
func (t *target) command(args ...string) []byte {
	program, err := buildCommand()
	t.must(err)
	cmd := exec.CommandContext(t.ctx, program, args...)
	if t.via == viaSQLite {
		cmd.Env = append(os.Environ(), "RAFTLEASE_STORE=sqlite:"+t.dsn)
	} else {
		cmd.Env = append(os.Environ(), "RAFTLEASE_ADDR="+t.nodes[0].Addr(), "RAFTLEASE_SECRET="+t.secret)
	}
	return t.output(cmd)
}

func (t *target) output(cmd *exec.Cmd) []byte {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}
