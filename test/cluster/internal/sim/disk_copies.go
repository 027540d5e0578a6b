package sim

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// A copy of a disk carries the original's vote. A node can detect that it runs on a copy only from what other nodes
// report, so these faults are injected only when all nodes are reachable. Otherwise a copy may go undetected, which is
// a known limit (docs/design/lifecycle.md).

// startOnDiskCopy starts a second process on a copy of a node's disk, at another address.
func startOnDiskCopy(w *world, m *machine) func() {
	if !w.harmlessOnly || w.opts.Nodes == 1 || m.process == nil || m.opening {
		return noop
	}
	w.nameCounter++
	clone := w.newMachine(fmt.Sprintf("copy%d", w.nameCounter))
	w.connect(clone)
	clone.disk.image = m.disk.copyImage()
	p, original := w.newProcess(clone, clone.id), m.process
	clone.id = m.id // the copy is configured with the original's ID
	w.goroutines.Go(func() {
		w.checkCopyRejected(clone, p, original.node().Owner(), func() bool { return m.process == original })
	})
	return noop
}

// rollBackDisk restarts a node on an old copy of its disk. After that copy has been rejected, the node gets an
// empty disk.
func rollBackDisk(w *world, m *machine) func() {
	if !w.harmlessOnly || w.opts.Nodes < 3 || w.wipedMachine != nil || m.process == nil || m.opening {
		return noop
	}
	old, owner, copiedIndex := m.disk.copyImage(), m.process.node().Owner(), m.process.node().Status().LastIndex
	original := m.disk
	w.goroutines.Go(func() {
		time.Sleep(8 * time.Second)
		w.mu.Lock()
		outdated := m.process != nil && m.process.node().Status().CommitIndex > copiedIndex // the copy is outdated only if the node has committed more since
		w.mu.Unlock()
		time.Sleep(7 * time.Second) // wait until the other nodes know of the node's progress
		w.mu.Lock()
		// Give up if the disk has been replaced meanwhile: the copy's server is then no longer a member, and the
		// cluster may admit it as a new one.
		if w.wipedMachine != nil || m.process == nil || m.opening || w.runEnding || !w.mayStartEmpty() || m.disk != original {
			w.mu.Unlock()
			return
		}
		w.stop(m, true)
		w.wipedMachine, m.leaving, m.disk = m, true, w.newDisk(m)
		m.disk.image = old
		old.disk = m.disk
		p := w.newProcess(m, m.id+".old")
		w.mu.Unlock()
		w.checkCopyRejected(m, p, owner, func() bool { return outdated })
		w.mu.Lock()
		m.leaving, m.disk = false, w.newDisk(m)
		w.assignPlace(m)
		w.restartAsync(m)
		w.mu.Unlock()
		w.awaitVoteRestored(m)
	})
	return noop
}

// copyImage returns a copy of the disk's current contents.
func (d *disk) copyImage() *diskImage {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.image.copy(d.keepInFlight)
}

// checkCopyRejected starts a node in p, on a copy of the disk of the node whose owner name is owner. If detectable
// reports that the other nodes can recognize the copy, the new node must not join with that disk's server ID. It may
// join after discarding the disk's contents.
func (w *world) checkCopyRejected(m *machine, p *process, owner string, detectable func() bool) {
	defer p.cancel()
	node, err := w.openNode(m, p)
	if err != nil {
		w.tracef("%s is rejected: %v", p.name, err)
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
	defer cancel()
	ready := node.Ready(ctx) == nil
	w.mu.Lock()
	detected := detectable()
	w.mu.Unlock()
	serverSuffix := owner[strings.LastIndex(owner, "-"):]
	if ready && detected && strings.HasSuffix(node.Owner(), serverSuffix) {
		w.reportViolation(fmt.Errorf("node %s joined the cluster with a copy of a disk", p.name))
	}
	_ = w.closeNode(p, node)
}
