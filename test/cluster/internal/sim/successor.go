package sim

import (
	"fmt"
)

// startSuccessor moves a node's disk and address to another host and starts a new process there, called the successor.
// The old process keeps running, unaware of the move. This happens when a platform wrongly declares a host dead.
func startSuccessor(w *world, m *machine) func() {
	return w.moveToNewHost(m, filesVanish+moveSymptom(w.randomFloat()*float64(writesHang)))
}

func (w *world) moveToNewHost(m *machine, symptom moveSymptom) func() {
	p := m.process
	if p == nil || m.opening {
		return noop
	}
	w.nameCounter++
	m.process, m.host = nil, fmt.Sprintf("%s-%d", m.id, w.nameCounter)
	w.connect(m)
	m.disk.moveAway(p, symptom)
	w.tracef("the disk of %s moves to %s", p.name, m.host)
	w.restartAsync(m)
	return func() {
		p.crashed.Store(true)
		w.network.Crash(p.host)
		w.closingNodes.Go(func() {
			_ = w.closeNode(p, p.node())
			p.cancel()
		})
	}
}
