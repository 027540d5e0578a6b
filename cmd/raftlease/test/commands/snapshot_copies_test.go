package commands_test

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/node/backup"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withNode runs a single node on dir while it calls f with the environment that selects the node.
func withNode(t *testing.T, dir string, logStore raftlease.LogStore, f func(env map[string]string)) {
	t.Helper()
	node, err := raftlease.Open(raftlease.Config{
		ID: "a", Dir: dir, Listen: loopback.Addr(t), Cluster: raftlease.Alone(), LogStore: logStore, Logger: slog.New(slog.DiscardHandler),
	})
	noError(t, err)
	defer func() { noError(t, node.Close()) }()
	f(map[string]string{"RAFTLEASE_ADDR": node.Addr()})
}

// markReplaced leaves dir as a node does that has learned that its cluster was replaced.
func markReplaced(t *testing.T, dir string) {
	t.Helper()
	disk, err := raftstore.Open(raftstore.Directory(dir), raftstore.Options{TolerateStalls: true})
	noError(t, err)
	id := disk.Identity()
	id.ResetOnStart = true
	noError(t, disk.SetIdentity(id))
	noError(t, disk.Close())
}

// describeFiles returns the name, mode, time and content of everything in dir.
func describeFiles(t *testing.T, dir string) (all []string) {
	t.Helper()
	noError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		content, _ := os.ReadFile(path) // a directory has none
		all = append(all, fmt.Sprint(path, info.Mode(), info.ModTime(), string(content)))
		return nil
	}))
	return all
}

// readDirectory returns the state in the data directory of a stopped node.
func readDirectory(t *testing.T, dir string) backup.Backup {
	t.Helper()
	b, err := backup.FromDirectory(raftstore.Directory(dir))
	noError(t, err)
	return b
}

func wantJobData(t *testing.T, dir, want string) {
	t.Helper()
	if l, _ := readDirectory(t, dir).State.Get("job"); string(l.Data) != want {
		t.Errorf("%s has the data %q, want %q", dir, l.Data, want)
	}
}

// listedPaths returns the paths that "snapshot inspect" lists for args, in their order.
func listedPaths(t *testing.T, args ...string) (paths []string) {
	t.Helper()
	var rows []struct{ Path string }
	out := clitest.Run(t, nil, append([]string{"snapshot", "inspect", "-o", "json"}, args...)...).Want(t, cli.ExitOK).Out
	noError(t, json.Unmarshal([]byte(out), &rows))
	for _, row := range rows {
		paths = append(paths, filepath.ToSlash(row.Path))
	}
	return paths
}

// A volume is rolled back and runs for a moment, which gives it the highest log index. The list must put the backup with
// the later data first. Once the volume has been written to, its time must show that this was after the rollback.
func TestSnapshotInspect_ListsByLastWrite(t *testing.T) {
	clitest.SkipIfShort(t, "starts a node five times")
	t.Chdir(t.TempDir())
	journal := raftlease.LogStore{}
	withNode(t, "node", journal, func(env map[string]string) { putAndRelease(t, env, "job", "old") })
	noError(t, os.CopyFS("volume", os.DirFS("node")))
	withNode(t, "node", journal, func(env map[string]string) {
		putAndRelease(t, env, "job", "good")
		clitest.Run(t, env, "snapshot", "save", "good.backup").Want(t, cli.ExitOK)
	})
	noError(t, os.RemoveAll("node"))
	noError(t, os.CopyFS("node", os.DirFS("volume")))
	withNode(t, "node", journal, func(env map[string]string) {
		for i := range 10 {
			clitest.MustAcquire(t, env, fmt.Sprint("lock", i), "x")
		}
		clitest.Run(t, env, "snapshot", "save", "later.backup").Want(t, cli.ExitOK)
	})
	noError(t, os.Mkdir("empty", 0o700))
	clitest.Run(t, nil, "snapshot", "restore", "volume", "--dir", "restored", "--wait", "1m").Want(t, cli.ExitOK)
	withNode(t, "restored", journal, func(map[string]string) {})
	want := []string{"good.backup", "node", "restored", "later.backup", "volume", "empty"} // four have the same write
	if got := listedPaths(t, "empty", "node", "restored", "later.backup", "volume", "good.backup"); !slices.Equal(got, want) {
		t.Errorf("the order is %q, want %q", got, want)
	}

	withNode(t, "node", journal, func(env map[string]string) { putAndRelease(t, env, "job", "stale") })
	if got := listedPaths(t, "good.backup", "node"); got[0] != "node" {
		t.Errorf("the order is %q, want the latest write first", got)
	}
	if out := clitest.Run(t, nil, "snapshot", "inspect", "later.backup").Want(t, cli.ExitOK).Out; strings.Contains(out, "TTL") {
		t.Errorf("the summary offers a TTL, which need not be the longest in use:\n%s", out)
	}
}

// A copy that cannot be read may be the best, so it fails the command. It does not hide the others.
func TestSnapshotInspect_ReportsUnreadableCopies(t *testing.T) {
	t.Chdir(t.TempDir())
	withNode(t, "node", raftlease.LogStore{}, func(env map[string]string) { putAndRelease(t, env, "job", "good") })
	noError(t, os.CopyFS("damaged", os.DirFS("node")))
	noError(t, os.Remove("damaged/journal"))
	r := clitest.Run(t, nil, "snapshot", "inspect", "damaged", "missing", "node").Want(t, cli.ExitFailed, "damaged: file journal", "missing")
	if !strings.HasSuffix(r.Out, " node\n") || strings.Count(r.Out, "\n") != 2 {
		t.Errorf("want a heading and the row of the intact copy:\n%s", r.Out)
	}
}

// A restore reads a directory of either log store, also one that its node would empty, and leaves every file as it is.
func TestSnapshotRestore_ReadsADirectory(t *testing.T) {
	clitest.SkipIfShort(t, "waits for the lock of a running node")
	for name, logStore := range map[string]raftlease.LogStore{"journal": {}, "boltdb": boltstore.New()} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			withNode(t, "replaced", logStore, func(env map[string]string) {
				putAndRelease(t, env, "job", "precious")
				clitest.Run(t, nil, "snapshot", "restore", "replaced", "--dir", "new", "--wait", "1m").Want(t, cli.ExitFailed, "in use")
				noError(t, os.CopyFS("killed", os.DirFS("replaced")))
			})
			markReplaced(t, "replaced")
			for _, leftover := range []string{"killed/snapshots/1-1-000000000001", "killed/raft.db.new-1"} {
				noError(t, os.WriteFile(leftover, nil, 0o644))
			}
			for _, dir := range []string{"killed", "replaced"} {
				before := describeFiles(t, dir)
				clitest.Run(t, nil, "snapshot", "inspect", dir).Want(t, cli.ExitOK)
				clitest.Run(t, nil, "snapshot", "restore", dir, "--dir", dir, "--wait", "1m").Want(t, cli.ExitUsage, "into itself")
				clitest.Run(t, nil, "snapshot", "restore", dir, "--dir", "from-"+dir, "--wait", "1m").Want(t, cli.ExitOK)
				clitest.Run(t, nil, "snapshot", "restore", dir, "--store", "sqlite:"+dir+".db", "--wait", "1ms").Want(t, cli.ExitOK)
				if !slices.Equal(describeFiles(t, dir), before) {
					t.Errorf("%s has changed", dir)
				}
				wantJobData(t, "from-"+dir, "precious")
			}

			// After its next start, the node has the data in a file, which the list includes.
			withNode(t, "replaced", logStore, func(map[string]string) {})
			best := listedPaths(t, "replaced", "from-replaced")[0]
			if !strings.HasPrefix(best, "replaced/discarded-") {
				t.Fatalf("the first copy is %s, want the kept backup", best)
			}
			clitest.Run(t, nil, "snapshot", "restore", best, "--dir", "from-file", "--wait", "1m").Want(t, cli.ExitOK)
			wantJobData(t, "from-file", "precious")
		})
	}
}

// A member yields to a cluster that names its own as a predecessor. A copy names none of the original's, and does not wait for
// the original's leases.
func TestSnapshotRestore_CopyIsUnrelated(t *testing.T) {
	t.Chdir(t.TempDir())
	withNode(t, "production", raftlease.LogStore{}, func(env map[string]string) {
		putAndRelease(t, env, "job", "precious")
		clitest.MustAcquire(t, env, "held for an hour", "x")
	})
	original := readDirectory(t, "production").Cluster()
	clitest.Run(t, nil, "snapshot", "restore", "production", "--dir", "successor", "--wait", "1h").Want(t, cli.ExitOK)
	clitest.Run(t, nil, "snapshot", "restore", "production", "--dir", "staging", "--copy").Want(t, cli.ExitUsage, "--wait")
	clitest.Run(t, nil, "snapshot", "restore", "production", "--dir", "staging", "--wait", "1m", "--copy").Want(t, cli.ExitOK)
	clitest.Run(t, nil, "snapshot", "restore", "successor", "--dir", "drill", "--wait", "1m", "--copy").Want(t, cli.ExitOK)
	origins := map[string]bool{}
	for dir, related := range map[string]bool{"successor": true, "staging": false, "drill": false} {
		wantJobData(t, dir, "precious")
		clusters := readDirectory(t, dir).Clusters
		if slices.Contains(clusters, original) != related || origins[clusters[0]] {
			t.Errorf("%s descends from %q, and production is %s", dir, clusters, original)
		}
		origins[clusters[0]] = true
	}
}
