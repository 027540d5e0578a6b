package node

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

var (
	damageSeed   = flag.Uint64("damage.seed", 0, "seed of the damage tests; overrides RAFTLEASE_SEED")
	damageRounds = flag.Int("damage.rounds", 1, "how often the damage tests try each case, at new offsets")
)

const blockSize = 4096

// A damage is one way to corrupt a file. apply returns the new content for damage at the offset at, or nil to delete
// the file.
type damage struct {
	name  string
	apply func(b []byte, at int) []byte
}

var damages = []damage{
	{"delete", func([]byte, int) []byte { return nil }},
	{"empty", func(b []byte, _ int) []byte { return b[:0] }},
	{"zero all", func(b []byte, _ int) []byte { return zeroRange(b, 0, len(b)) }},
	{"truncate", func(b []byte, at int) []byte { return b[:at] }},
	{"zero the end", func(b []byte, at int) []byte { return zeroRange(b, at, len(b)) }},
	{"zero the start", func(b []byte, at int) []byte { return zeroRange(b, 0, at+1) }},
	{"zero a block", func(b []byte, at int) []byte { return zeroRange(b, at, at+blockSize) }},
	{"zero a block in both halves", func(b []byte, at int) []byte { // both copies of a journal frame
		at %= max(len(b)/2, 1)
		return zeroRange(zeroRange(b, at, at+blockSize), len(b)/2+at, len(b)/2+at+blockSize)
	}},
}

func zeroRange(b []byte, from, to int) []byte {
	clear(b[from:min(to, len(b))])
	return b
}

// A fileDamage applies one damage to one file. file is a file name, or the index of a snapshot.
type fileDamage struct {
	file         string
	damage       damage
	blockAligned bool
}

// damageCases returns the combinations of damage to test. Each kind of damage is applied to each file, at a block
// boundary and at a random offset. Each pair of files is also deleted together, and damaged in perPair random ways.
func damageCases(r *rand.Rand, logStore raftlease.LogStore, perPair int) (cases [][]fileDamage) {
	files := []string{"raft.db", "journal", "0", "1"}
	if logStore.String() == "boltdb" {
		files = append(files, "raft-boltdb.db")
	}
	random := func(file string) fileDamage { return fileDamage{file, damages[r.IntN(len(damages))], r.IntN(2) == 0} }
	for i, file := range files {
		for j, d := range damages {
			cases = append(cases, []fileDamage{{file, d, true}})
			if j >= 3 { // the first three kinds of damage ignore the offset
				cases = append(cases, []fileDamage{{file, d, false}})
			}
		}
		for _, other := range files[:i] {
			cases = append(cases, []fileDamage{{file, damages[0], true}, {other, damages[0], true}})
			for range perPair {
				cases = append(cases, []fileDamage{random(file), random(other)})
			}
		}
	}
	return slices.Repeat(cases, *damageRounds)
}

// damageDir applies damage to the files in dir, and describes what it did. Offsets lie in blocks that are in use.
func damageDir(t *testing.T, r *rand.Rand, dir string, plan []fileDamage) string {
	snapshots, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
	var done []string
	for _, d := range plan {
		path := filepath.Join(dir, d.file)
		if n := int(d.file[0] - '0'); n < 2 {
			if n >= len(snapshots) {
				continue
			}
			path = snapshots[n]
		}
		b, err := os.ReadFile(path)
		noError(t, err)
		var used []int
		for at := 0; at < len(b); at += blockSize {
			if part := b[at:min(at+blockSize, len(b))]; bytes.Count(part, []byte{0}) < len(part) {
				used = append(used, at)
			}
		}
		at := used[r.IntN(len(used))]
		if !d.blockAligned {
			at += r.IntN(min(blockSize, len(b)-at))
		}
		b = d.damage.apply(b, at)
		if b == nil {
			noError(t, os.Remove(path))
		} else {
			noError(t, os.WriteFile(path, b, 0o600))
		}
		done = append(done, fmt.Sprintf("%s: %s at %d", filepath.Base(path), d.damage.name, at))
	}
	return strings.Join(done, ", ")
}

// readFiles returns the content of all files below dir.
func readFiles(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	noError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = string(b)
		return err
	}))
	return files
}

// filesPreserved reports whether the files are unchanged. The exception is raft-boltdb's file, which may change but
// must not shrink: raft-boltdb commits an empty transaction when it opens the file, before the snapshots are checked.
func filesPreserved(before, after map[string]string) bool {
	const file = "raft-boltdb.db"
	if len(before[file]) > 0 && len(after[file]) >= len(before[file]) {
		after[file] = before[file]
	}
	return maps.Equal(before, after)
}

func eachLogStore(t *testing.T, ids []string, f func(*testing.T, *nodetest.Cluster, raftlease.LogStore, *rand.Rand)) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, logStore := range []raftlease.LogStore{{}, boltstore.New()} {
		t.Run(logStore.String(), func(t *testing.T) {
			seed := seed.Or(t, *damageSeed)
			nodetest.InMemory(t, ids, func(t *testing.T, c *nodetest.Cluster) {
				f(t, c, logStore, rand.New(rand.NewPCG(seed, 0)))
			})
		})
	}
}

func openWithLogStore(c *nodetest.Cluster, id string, logStore raftlease.LogStore) (*raftlease.Node, error) {
	cfg := c.Config(id)
	cfg.LogStore = logStore
	n, err := c.OpenConfig(cfg)
	if err == nil {
		c.Nodes[id] = n
	}
	return n, err
}

// grantLedger holds the grants that were acknowledged.
type grantLedger []lease.Grant

func (l *grantLedger) acquireMore(t *testing.T, n *raftlease.Node, count int) {
	t.Helper()
	for range count {
		g, err := n.Acquire(nodetest.Context(t), fmt.Sprintf("job/%05d", len(*l)), "first", time.Hour)
		noError(t, err)
		*l = append(*l, g)
	}
}

// assertPresent fails the test unless n has all grants with their tokens.
func (l grantLedger) assertPresent(t *testing.T, n *raftlease.Node, after string) {
	t.Helper()
	all, err := n.List(nodetest.Context(t), "job/")
	same := func(r lease.Record, g lease.Grant) bool { return r.Name == g.Name && r.Token == g.Token }
	if err != nil || !slices.EqualFunc(all, l, same) {
		t.Fatalf("%s: the node has %d of %d grants (%v)", after, len(all), len(l), err)
	}
}

// A single node starts with every grant, or refuses to start and changes no file.
func TestDamage_Alone(t *testing.T) {
	eachLogStore(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster, logStore raftlease.LogStore, r *rand.Rand) {
		var grants grantLedger
		for run := range 3 { // each restart moves the journal's entries into raft.db
			n, err := openWithLogStore(c, "a", logStore)
			noError(t, err)
			grants.acquireMore(t, n, 40)
			if run > 0 {
				nodetest.Parts(n).Replica.Snapshot(100)
			}
			grants.acquireMore(t, n, 30)
			c.Close(n)
		}
		dir, intact := c.Config("a").Dir, t.TempDir()
		noError(t, os.CopyFS(intact, os.DirFS(dir)))
		outcomes := map[string]int{}
		for _, plan := range damageCases(r, logStore, 4) {
			noError(t, os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(intact)))
			what := damageDir(t, r, dir, plan)
			before := readFiles(t, dir)
			n, err := openWithLogStore(c, "a", logStore)
			if err == nil {
				outcomes["complete"]++
				grants.assertPresent(t, n, what)
				c.Close(n)
				continue
			}
			outcomes["refused"]++
			nodetest.AssertError(t, err, raftlease.ErrDisk, dir, "corruption detected", "restore a backup")
			if t.Failed() || !filesPreserved(before, readFiles(t, dir)) {
				t.Fatalf("%s: the refusal is unclear, or has changed a file", what)
			}
		}
		t.Log(outcomes)
		if len(outcomes) < 2 {
			t.Error("want both outcomes")
		}
	})
}

// All files are deleted from a directory that has no snapshot. Only the empty snapshots directory still shows that a
// node has used it, and the node must refuse to start.
func TestDamage_EveryFileIsDeleted(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		nodetest.Acquire(t, c.Start("a"), "job", "first")
		c.Close(c.Nodes["a"])
		dir := c.Config("a").Dir
		for _, file := range []string{"raft.db", "journal"} {
			noError(t, os.Remove(filepath.Join(dir, file)))
			_, err := openWithLogStore(c, "a", raftlease.LogStore{})
			nodetest.AssertError(t, err, raftlease.ErrDisk, "raft.db", "the file is missing")
			_, err = raftlease.InspectDirectory(dir)
			nodetest.AssertError(t, err, raftlease.ErrDisk, "raft.db", "the file is missing")
		}
	})
}
