package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/oracle"
)

// loseAllDisks crashes every node and gives it an empty disk. Sometimes the cluster record is lost too.
func loseAllDisks(w *world, _ *machine) func() {
	starting := slices.ContainsFunc(w.allMachines(), func(m *machine) bool { return m.opening })
	// A cluster that is repeatedly lost while it forms never grants anything, so usually skip the fault during that
	// time.
	if starting || w.guest() != nil || w.machineWithOutdatedFounders() != nil || (w.clusterForming && w.chance(0.85)) {
		return noop
	}
	w.loseCluster(w.chance(0.3))
	return func() {
		for _, m := range w.allMachines() {
			w.restartAsync(m)
		}
	}
}

// loseCluster leaves all machines stopped, with empty disks. w.mu is held.
//
// If the cluster record survives, only the data of the leases is lost: clients continue, no grant ends early, and
// tokens increase. If there is no cluster record, the next cluster grants immediately and the operator has to stop the
// clients. Then only the clock makes tokens increase; see tokenChecker.
func (w *world) loseCluster(recordToo bool) {
	if recordToo && w.registry != nil {
		w.registry.SetRecord(cluster.Record{})
	}
	newEra := w.registry == nil || w.recordIsLost()
	w.tracef("all disks are lost; a record remains: %t", !newEra)
	for _, m := range w.allMachines() {
		w.stop(m, true)
		m.disk = w.newDisk(m)
		w.assignPlace(m)
	}
	for _, p := range w.processes {
		if p.client == nil || newEra { // includes nodes that are still closing, and nodes whose disk has moved
			p.crashed.Store(true)
			w.network.Crash(p.host)
			p.cancel()
		}
	}
	w.tokens.noteClusterLost(newEra)
	w.diskLossTimes = append(w.diskLossTimes, w.now())
	w.drawFounderDateErrors()
	w.wipedMachine = nil
	if !w.clusterForming {
		w.clusterForming = true
		w.goroutines.Go(w.awaitFormed)
	}
}

// awaitFormed clears w.clusterForming when every node knows that it is a member of a complete cluster.
func (w *world) awaitFormed() {
	for done := false; !done; time.Sleep(500 * time.Millisecond) {
		w.mu.Lock()
		w.clusterForming = w.leader() == nil || slices.ContainsFunc(w.allMachines(), func(m *machine) bool {
			return m.process == nil || !w.membershipComplete(m.process.node().Status())
		})
		if !w.clusterForming {
			w.tracef("a new cluster has formed")
		}
		done = !w.clusterForming || w.runEnding
		w.mu.Unlock()
	}
}

// eraseOperations returns an oracle.Erase operation for each lease name and each loss of all disks.
func (w *world) eraseOperations() (ops []oracle.Operation) {
	seen := map[string]bool{}
	for _, o := range w.ops {
		if seen[o.Name] {
			continue
		}
		seen[o.Name] = true
		for _, at := range w.diskLossTimes {
			ops = append(ops, oracle.Operation{Name: o.Name, Kind: oracle.Erase, Caller: len(w.ops) + len(ops), Call: at, Return: at, Result: oracle.Succeeded})
		}
	}
	return ops
}

// loseRecord deletes the cluster record. This must not affect any lease, and the leader has to write the record again.
func loseRecord(w *world, _ *machine) func() {
	if w.registry != nil && w.wipedMachine == nil && !w.clusterForming && w.guest() == nil { // see mayStartEmpty
		w.registry.SetRecord(cluster.Record{})
		w.tracef("the cluster record is deleted")
	}
	return noop
}

func (w *world) recordIsLost() bool { return w.registry != nil && w.registry.Record().Cluster == "" }

// mayStartEmpty reports whether a node with an empty disk is certain to join the current cluster. A node that finds no
// cluster record and reaches no member forms a second cluster, which is a documented limit. So while the cluster record
// is missing, the result is true only in runs in which some member always responds. w.mu is held.
func (w *world) mayStartEmpty() bool {
	silencesMembers := func(kind string) bool { return kind != "lose record" && kind != "wipe" && kind != "old copy" }
	return !w.clusterForming && (!w.recordIsLost() || !slices.ContainsFunc(w.opts.Faults, silencesMembers))
}

// awaitRecordCovers waits until the cluster record covers the tokens and TTLs that node's cluster has granted. The
// grants would then be safe even if all disks were lost.
func (w *world) awaitRecordCovers(ctx context.Context, node *raftlease.Node) error {
	for ; w.registry != nil; time.Sleep(100 * time.Millisecond) {
		if err := checkRecordCovers(w.registry.Record(), node.Status()); err == nil || ctx.Err() != nil {
			return err
		}
	}
	return nil
}

// checkRecordCovers returns an error unless r names the cluster of s, and covers its next token and the longest TTL.
func checkRecordCovers(r cluster.Record, s raftlease.Status) error {
	if r.Cluster != s.Cluster || r.Token < s.NextToken || r.TTL < longTTL {
		return fmt.Errorf("the record does not cover cluster %s with next token %d and a TTL of %v: %+v", s.Cluster, s.NextToken, longTTL, r)
	}
	return nil
}

// processRegistry is the registry as one process sees it. A crashed process cannot change the record.
type processRegistry struct {
	cluster.Registry
	process *process
}

// Swap implements cluster.Registry.
func (r processRegistry) Swap(ctx context.Context, from, to cluster.Record) error {
	if r.process.crashed.Load() {
		return errClosed
	}
	return r.Registry.Swap(ctx, from, to)
}
