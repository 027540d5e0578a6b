package sim

import (
	"fmt"
)

// startSuccessor moves a node's disk and address to another host and starts a new process there, while the old
// process still runs and considers them its own. This happens when a platform wrongly declares a host dead.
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
		p.dead.Store(true)
		w.network.Crash(p.host)
		w.closing.Go(func() {
			_ = w.closeNode(p, p.node())
			p.cancel()
		})
	}
}
