package sim

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// A copy of a disk has a vote that is not its own. What a node can tell of it is
// what others tell, so this happens only where all can be reached: that it is not
// always seen is a known limit (docs/design/membership.md).

// copied starts a second process on a copy of a node's disk, at another address.
func copied(w *world, m *machine) func() {
	if !w.calm || w.o.Nodes == 1 || m.process == nil || m.opening {
		return nothing
	}
	w.guests++
	there := w.machine(fmt.Sprintf("copy%d", w.guests))
	w.connect(there)
	there.disk.image = m.disk.copied()
	p, original := w.process(there, there.id), m.process
	there.id = m.id // it is what it says
	w.work.Go(func() {
		w.refused(there, p, original.node().Owner(), func() bool { return m.process == original })
	})
	return nothing
}

// setBack restarts a node on a copy of its disk that was made some time ago. When
// that was refused it gets an empty one.
func setBack(w *world, m *machine) func() {
	if !w.calm || w.o.Nodes < 3 || w.wiped != nil || m.process == nil || m.opening {
		return nothing
	}
	old, owner, had := m.disk.copied(), m.process.node().Owner(), m.process.node().Status().LastIndex
	original := m.disk
	w.work.Go(func() {
		time.Sleep(8 * time.Second)
		w.mu.Lock()
		lacks := m.process != nil && m.process.node().Status().CommitIndex > had // else the copy is as good
		w.mu.Unlock()
		time.Sleep(7 * time.Second) // the others hear of it
		w.mu.Lock()
		// A copy of a disk that has been replaced meanwhile is no member, and may be admitted as a new one.
		if w.wiped != nil || m.process == nil || m.opening || w.over || !w.mayStartEmpty() || m.disk != original {
			w.mu.Unlock()
			return
		}
		w.stop(m, true)
		w.wiped, m.leaving, m.disk = m, true, w.disk(m)
		m.disk.image = old
		old.disk = m.disk
		p := w.process(m, m.id+".old")
		w.mu.Unlock()
		w.refused(m, p, owner, func() bool { return lacks })
		w.mu.Lock()
		m.leaving, m.disk = false, w.disk(m)
		w.settle(m)
		w.goOn(m)
		w.mu.Unlock()
		w.untilVoter(m)
	})
	return nothing
}

// copied is what the disk has now.
func (d *disk) copied() *image {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.image.copy(d.toss)
}

// refused starts a node in p that must not take part with its disk, which owner had, if
// others can tell, which seen says. It may take part with an empty one.
func (w *world) refused(m *machine, p *process, owner string, seen func() bool) {
	defer p.end()
	node, err := w.open(m, p)
	if err != nil {
		w.tell("%s is refused: %v", p.name, err)
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
	defer cancel()
	ready := node.Ready(ctx) == nil
	w.mu.Lock()
	known := seen()
	w.mu.Unlock()
	disk := owner[strings.LastIndex(owner, "-"):]
	if ready && known && strings.HasSuffix(node.Owner(), disk) {
		w.fault(fmt.Errorf("node %s takes part with a copy of a disk", p.name))
	}
	_ = w.close(p, node)
}
