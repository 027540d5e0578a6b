package compat

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/lease"
)

// unpackArchive copies the data directories of a golden archive to dir. It returns the state that the release reported
// when it wrote them, in the format of describeState.
func unpackArchive(t *testing.T, name, dir string) string {
	t.Helper()
	z, err := zip.OpenReader(filepath.Join("testdata", name))
	must(t, err)
	defer z.Close()
	want, err := fs.ReadFile(z, "want")
	must(t, err, os.CopyFS(dir, z))
	return string(want)
}

// describeState returns the node's local copy of the leases and of the token counter, as text.
func describeState(t *testing.T, n *raftlease.Node) string {
	t.Helper()
	must(t, n.Ready(testContext(t)))
	records, _, err := n.ListStale(testContext(t), "")
	must(t, err)
	var b strings.Builder
	for _, r := range records {
		fmt.Fprintf(&b, "%s %q %d %v %q\n", r.Name, r.Owner, r.Token, r.TTL, r.Data)
	}
	fmt.Fprintf(&b, "next token %d\n", n.Status().NextToken)
	return b.String()
}

func checkState(t *testing.T, want string, nodes ...*raftlease.Node) {
	t.Helper()
	for _, n := range nodes {
		if got := describeState(t, n); got != want {
			t.Errorf("node %s has\n%swant\n%s", n.ID(), got, want)
		}
	}
}

var (
	aloneConfig    = raftlease.Config{Cluster: raftlease.Alone()}
	foundersConfig = raftlease.Config{Cluster: raftlease.Founders("a:7400", "b:7400", "c:7400")}
)

func TestMigrate_SingleNode(t *testing.T) {
	for _, logStore := range []raftlease.LogStore{{}, boltstore.New()} {
		withVirtualCluster(t, func(t *testing.T, c *cluster) {
			want, cfg := unpackArchive(t, "91b0821-alone.zip", c.dir), aloneConfig
			cfg.LogStore = logStore
			for range 2 {
				n := c.start(cfg, "a")[0]
				checkState(t, want, n)
				if _, err := n.Acquire(testContext(t), "kept/1", "another", time.Minute); !errors.Is(err, lease.ErrHeld) {
					t.Errorf("got %v, want the lease held", err)
				}
				must(t, n.Close())
			}
		})
	}
}

// The golden cluster's log has every kind of command. Node a has a snapshot from before a Shorten and a Reclaim
// command, and node b has a snapshot from after them. Node c has no snapshot and lacks the last grant. Whichever
// majority starts first, all members must end up with the complete state.
func TestMigrate_Cluster(t *testing.T) {
	for _, order := range [][]string{{"a", "b", "c"}, {"c", "a", "b"}, {"b", "c", "a"}} {
		withVirtualCluster(t, func(t *testing.T, c *cluster) {
			want := unpackArchive(t, "91b0821-cluster.zip", c.dir)
			nodes := c.start(foundersConfig, order[:2]...)
			nodes = append(nodes, c.start(foundersConfig, order[2])...)
			checkState(t, want, nodes...)
			checkState(t, want, c.start(foundersConfig, "d")...)
			_, err := nodes[0].Renew(testContext(t), lease.Grant{Name: "kept", Owner: "owner-1", Token: 1}, time.Hour)
			must(t, err)
			if old, _ := filepath.Glob(filepath.Join(c.dir, "*", "snapshots", "*", "state.bin")); len(old) > 0 {
				t.Errorf("old snapshots remain: %v", old)
			}
		})
	}
}

// One member of a cluster never serves alone, whatever its configuration says.
func TestMigrate_AMemberStillNeedsItsMajority(t *testing.T) {
	withVirtualCluster(t, func(t *testing.T, c *cluster) {
		unpackArchive(t, "91b0821-cluster.zip", c.dir)
		n, err := c.open("c", aloneConfig)
		must(t, err)
		if err := n.Ready(testContext(t)); err == nil || !strings.Contains(err.Error(), "majority") {
			t.Errorf("got %v, want it to wait for a majority", err)
		}
	})
}

// readFiles returns the content of every file below dir.
func readFiles(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	all := map[string][]byte{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all[path], err = os.ReadFile(path)
		}
		return err
	}))
	return all
}

// A migration that cannot finish leaves the original as it was, and a later one succeeds.
func TestMigrate_FailureKeepsTheOriginal(t *testing.T) {
	for want, spoil := range map[string]func(t *testing.T, dir string) (undo func() error){
		"checksum": func(t *testing.T, dir string) func() error {
			paths, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
			b, err := os.ReadFile(paths[0])
			must(t, err, os.WriteFile(paths[0], bytes.Replace(b, []byte("owner-1"), []byte("owner-9"), 1), 0o600))
			return func() error { return os.WriteFile(paths[0], b, 0o600) }
		},
		"in use": func(t *testing.T, dir string) func() error {
			db, err := bbolt.Open(filepath.Join(dir, "raft.db"), 0o600, &bbolt.Options{ReadOnly: true})
			must(t, err)
			return db.Close
		},
	} {
		withVirtualCluster(t, func(t *testing.T, c *cluster) {
			state, dir := unpackArchive(t, "91b0821-cluster.zip", c.dir), filepath.Join(c.dir, "a")
			undo := spoil(t, dir)
			before := readFiles(t, dir)
			if _, err := c.open("a", foundersConfig); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			if _, err := raftlease.InspectDirectory(dir); !errors.Is(err, raftlease.ErrVersion) {
				t.Errorf("inspect: got %v, want ErrVersion", err)
			}
			if !maps.EqualFunc(before, readFiles(t, dir), bytes.Equal) {
				t.Errorf("%s: the directory has changed", want)
			}
			must(t, undo())
			checkState(t, state, c.start(foundersConfig, "a", "c")...)
		})
	}
}
