package membership

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/node/backup"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

var (
	repairRuns = flag.Int("repair.runs", 3, "number of random histories to repair, with founders and with a cluster record")
	repairSeed = flag.Uint64("repair.seed", 0, "seed of the first history; overrides RAFTLEASE_SEED")
)

// G1, G2: whatever has gone wrong, "Restoring a cluster" in the manual ends with one cluster of all hosts. It serves the
// chosen data, after the old leases have expired, and with tokens above those of every earlier cluster. A third of the
// operators must begin again, because they were interrupted or chose wrongly, and then still find every copy.
func TestLife_OneProcedureRepairsAnyHistory(t *testing.T) {
	first := seed.Or(t, *repairSeed)
	for _, kind := range []string{"founders", "record"} {
		for n := first; n < first+uint64(*repairRuns); n++ {
			t.Run(fmt.Sprintf("%s/%d", kind, n), func(t *testing.T) {
				fresh(t, func(l *life) {
					o := &operator{history: &history{life: l, rand: rand.New(rand.NewPCG(n, 1)), recorded: kind == "record"}}
					defer func() {
						if l.T.Failed() {
							l.T.Logf("the steps were: %s", strings.Join(o.steps, ";"))
						}
					}()
					o.happen()
					if n%3 == 0 {
						o.makeFailedAttempt()
					}
					o.repair()
				})
			})
		}
	}
}

// operator follows the manual's procedure at the end of a history.
type operator struct {
	*history
	moved []movedFiles
	found map[string]uint64 // by cluster ID, the rounds in all copies that the operator has seen
}

// movedFiles is a directory into which the operator has moved the files of a host.
type movedFiles struct{ dir, host string }

// dataCopy is a moved directory, a file that a node has kept, or a backup.
type dataCopy struct {
	raftlease.SnapshotInfo
	movedFiles        // where the copy is; zero for a backup
	file       []byte // nil for a directory
	rounds     uint64
}

// repair follows all steps, and later brings back the hosts that were off.
func (o *operator) repair() {
	o.stopAndMoveAway()
	chosen, want := o.choose()
	host := o.restore(chosen)
	list := o.giveList(host)
	o.startAll(host)
	o.checkRepaired(want)
	if o.off != "" {
		o.try("list %s %s", list, o.off)
		o.moveAway(o.off)
		o.try("start %s;wait 25", o.off)
		o.checkRepaired(want)
	}
	count := len(o.backups)
	if o.save(); len(o.backups) != count+1 {
		o.T.Error("the repaired cluster saves no backup")
	}
}

// makeFailedAttempt follows some or all of the steps. All hosts then start, and whatever serves does some work.
func (o *operator) makeFailedAttempt() {
	o.stopAndMoveAway()
	chosen, _ := o.choose()
	if lastStep := 1 + o.rand.IntN(4); lastStep >= 2 {
		host := o.restore(chosen)
		if lastStep >= 3 {
			o.giveList(host)
		}
		if lastStep == 4 {
			o.startAll(host)
		}
	}
	o.oldLeasesEnd = time.Time{}
	o.try("start %s;wait 45", o.pick(o.reachable(), 5, 5))
	o.work()
}

// stopAndMoveAway is step 1. From here on, nothing may go wrong.
func (o *operator) stopAndMoveAway() {
	o.note("REPAIR")
	o.try("stop %s", o.reachable())
	o.moveAway(o.reachable())
	clear(o.violations)
	o.oldLeasesEnd = time.Now().Add(29 * time.Second)
}

func (o *operator) moveAway(hosts string) {
	for id := range strings.SplitSeq(hosts, "") {
		if _, err := os.Stat(o.dir(id)); err == nil {
			old := fmt.Sprintf("%s.old.%d", id, len(o.moved))
			o.must(os.Rename(o.dir(id), o.dir(old)))
			o.moved = append(o.moved, movedFiles{old, id})
		}
	}
}

// choose returns the copy to start from, and the rounds that the new cluster must have. A quarter of the operators want the
// data of a backup. The others follow "Finding the best copy", and any cluster may be the one with the right data.
func (o *operator) choose() (chosen dataCopy, want uint64) {
	copies := o.listCopies()
	found := map[string]uint64{}
	for _, c := range copies {
		found[c.Cluster] |= c.rounds
	}
	for id, rounds := range o.found {
		if found[id]&rounds != rounds {
			o.T.Errorf("cluster %s had the rounds %b at the first attempt, and now has %b", id, rounds, found[id])
		}
	}
	o.found = found
	if o.rand.IntN(4) == 0 {
		chosen = o.inspectFile(movedFiles{}, o.backups[o.rand.IntN(len(o.backups))])
		return chosen, chosen.rounds
	}
	right := copies[o.rand.IntN(len(copies))].Cluster
	chosen = bestCopy(copies, right)
	if o.forked { // no copy needs to have the rounds of all others
		return chosen, chosen.rounds
	}
	return chosen, found[right]
}

// bestCopy returns the copy of a cluster with the latest write.
func bestCopy(copies []dataCopy, clusterID string) dataCopy {
	own := slices.DeleteFunc(slices.Clone(copies), func(c dataCopy) bool { return c.Cluster != clusterID })
	return slices.MaxFunc(own, func(a, b dataCopy) int { return a.LastWrite.Compare(b.LastWrite) })
}

// listCopies inspects the directories, the files that nodes have kept in them, and the backups.
func (o *operator) listCopies() (all []dataCopy) {
	for _, m := range o.moved {
		dir := raftstore.Directory(o.dir(m.dir))
		if info, err := raftlease.InspectDirectory(string(dir)); err == nil {
			b, err := backup.FromDirectory(dir)
			o.must(err)
			all = append(all, dataCopy{SnapshotInfo: info, movedFiles: m, rounds: roundsOf(b)})
		}
		for _, name := range dir.Discarded() {
			file, err := os.ReadFile(filepath.Join(string(dir), name))
			o.must(err)
			all = append(all, o.inspectFile(m, file))
		}
	}
	for _, file := range o.backups {
		all = append(all, o.inspectFile(movedFiles{}, file))
	}
	return all
}

func (o *operator) inspectFile(at movedFiles, file []byte) dataCopy {
	info, errInspect := raftlease.InspectSnapshot(bytes.NewReader(file))
	b, errRead := backup.Read(bytes.NewReader(file))
	o.must(errors.Join(errInspect, errRead))
	return dataCopy{SnapshotInfo: info, movedFiles: at, file: file, rounds: roundsOf(b)}
}

func roundsOf(b backup.Backup) (rounds uint64) {
	for l := range b.State.All("") {
		rounds |= roundsIn(l.Data)
	}
	return rounds
}

// restore is step 2. It restores a file on any host, or recovers a copy of a directory on its host, and returns that host.
func (o *operator) restore(c dataCopy) (host string) {
	const wait = 30 * time.Second // the longest TTL in use
	var err error
	if c.file != nil {
		host = o.pick(o.reachable(), 1, 1)
		_, err = raftlease.RestoreSnapshot(o.dir(host), bytes.NewReader(c.file), wait)
	} else {
		host = c.host
		o.copyDir(c.dir, host)
		_, err = raftlease.Recover(o.dir(host), wait)
	}
	o.note("index %d from %q (a file: %t) on %s", c.Index, c.dir, c.file != nil, host)
	o.must(err)
	return host
}

// giveList is step 3. It returns the list, which has host and any other hosts that start now.
func (o *operator) giveList(host string) string {
	list := o.listOf(o.withOthers(host, 4))
	o.try("list %s %s", list, o.reachable())
	return list
}

// startAll is step 4. With founders, it also tries the wrong order, which must do no harm. With a record, the others may
// start before the old volumes are declared lost.
func (o *operator) startAll(host string) {
	others := o.pick(without(o.reachable(), host), 4, 4)
	if !o.recorded && o.rand.IntN(4) == 0 {
		o.try("start %s;wait %d", o.pick(others, 1, 4), o.rand.IntN(20))
	}
	o.try("start %s", host)
	if o.recorded && o.rand.IntN(4) > 0 {
		o.try("start %s", o.pick(others, 1, 4))
	}
	if o.recorded {
		o.awaitJoined(host)
	}
	o.try("wait %d;start %s;wait 55", o.rand.IntN(3)*o.rand.IntN(5), others)
}

// awaitJoined waits until host has started its cluster, and meanwhile declares the volumes lost that it waits for.
func (o *operator) awaitJoined(host string) {
	var waiting string
	for range 12 {
		o.try("wait 3")
		n := o.Nodes[host]
		if n == nil {
			o.T.Fatalf("the chosen host %s has stopped", host)
		}
		if !nodetest.Parts(n).Members.Identity().Restored {
			return
		}
		waiting = n.Status().Waiting
		for _, v := range slices.Concat(o.registry.Record().Voters...) {
			if id, _, _ := strings.Cut(v.Place, "/"); strings.Contains(waiting, v.Place) && id != host {
				o.try("gone %s", id)
			}
		}
	}
	o.T.Fatalf("the chosen host %s still waits: %s", host, waiting)
}

// checkRepaired checks that one cluster serves these rounds with rising tokens, and that every host that is on is its member.
func (o *operator) checkRepaired(want uint64) {
	leaders := o.leaders()
	if len(leaders) != 1 || len(o.violations) > 0 {
		o.T.Fatalf("%d clusters serve, with the violations %q", len(leaders), slices.Sorted(maps.Keys(o.violations)))
	}
	leader, ctx := leaders[0], nodetest.Context(o.T)
	r, err := leader.Get(ctx, "kept") // it is not found if the chosen cluster had done no work
	if (err != nil && !errors.Is(err, lease.ErrNotFound)) || roundsIn(r.Data) != want {
		o.T.Errorf("the cluster serves the rounds %b (%v), want %b", roundsIn(r.Data), err, want)
	}
	g := nodetest.Acquire(o.T, leader, "check", "owner")
	o.must(leader.Release(ctx, g))
	if g.Token <= o.highestToken {
		o.T.Errorf("got the token %d after %d", g.Token, o.highestToken)
	}
	o.highestToken = g.Token
	for id, n := range o.Nodes {
		if own := nodetest.Parts(n).Members.Identity(); own.Cluster != leader.Status().Cluster || !own.Member {
			o.T.Errorf("node %s stays outside, and waits for %q", id, n.Status().Waiting)
		}
	}
}
