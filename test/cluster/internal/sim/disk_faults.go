package sim

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease"
)

// diskHangTime is how long a write to a hung disk takes. The node withdraws meanwhile, or stops if it has a
// DiskTimeout.
const diskHangTime = 15 * time.Second

// logWritesOnly returns a disk fault that applies only to log writes.
func logWritesOnly(fault func() (time.Duration, error)) func(writeKind) (time.Duration, error) {
	return func(kind writeKind) (time.Duration, error) {
		if kind != writeLog {
			return 0, nil
		}
		return fault()
	}
}

func (m *machine) repairDisk() { m.disk.setFault(nil) }

func slowDownLogWrites(w *world, m *machine) func() {
	m.disk.setFault(logWritesOnly(func() (time.Duration, error) {
		return time.Duration(w.latencyRand.float() * float64(300*time.Millisecond)), nil
	}))
	return m.repairDisk
}

// slowDownAllWrites makes every write on m almost as slow as a node tolerates. Renewals need no disk, so a holder on
// another node must not notice. The fault affects one node at a time, because there may be no leader if most disks are
// slow.
func slowDownAllWrites(w *world, m *machine) func() {
	for _, id := range w.machineIDs {
		if !w.machines[id].disk.isHealthy() {
			return noop
		}
	}
	stopProbe := noop
	if other := w.randomOther(m); other != nil && other.process != nil {
		stopProbe = w.startRenewalProbe(other.process)
	}
	maxLatency := time.Duration(w.randomFloat() * float64(3500*time.Millisecond))
	m.disk.setFault(func(writeKind) (time.Duration, error) {
		return time.Duration((0.5 + w.latencyRand.float()/2) * float64(maxLatency)), nil
	})
	return func() {
		m.repairDisk()
		stopProbe()
	}
}

// slowDownAllDisks slows down the writes of all nodes at once, as on shared network storage.
func slowDownAllDisks(w *world, _ *machine) func() {
	for _, id := range w.machineIDs {
		w.machines[id].disk.setFault(func(writeKind) (time.Duration, error) {
			return time.Duration(w.latencyRand.float() * float64(700*time.Millisecond)), nil
		})
	}
	return func() {
		for _, id := range w.machineIDs {
			w.machines[id].repairDisk()
		}
	}
}

// maxWriteTime is the longest write of a disk that the availability guarantee counts as responsive.
const maxWriteTime = 10 * time.Millisecond

// makeDisksUnequal gives each disk its own speed, for the rest of the run.
func makeDisksUnequal(w *world, _ *machine) func() {
	for _, m := range w.allMachines() {
		m.writeTime.Store(int64(w.randomDuration(0, maxWriteTime).Truncate(delayGranularity)))
	}
	return noop
}

func hangLogWrites(_ *world, m *machine) func() {
	m.disk.setFault(logWritesOnly(func() (time.Duration, error) { return diskHangTime, nil }))
	return m.repairDisk
}

func stallDisk(w *world, m *machine) func() { return w.stallDisks(m) }

func stallAllDisks(w *world, _ *machine) func() { return w.stallDisks(w.allMachines()...) }

// stallDisks holds back all writes on the machines until one random moment. The stall ends by itself.
func (w *world) stallDisks(machines ...*machine) (repair func()) {
	length := w.randomDuration(time.Second, diskHangTime)
	w.tracef("the stall lasts %v", length)
	for _, m := range machines {
		m.disk.stallFor(length)
	}
	return noop
}

func (d *disk) stallFor(length time.Duration) {
	d.stall.extend(length)
	d.slowPeriod.extend(length)
}

// diskTimeout returns the DiskTimeout of m. The fifth node has one, so that runs also have nodes that stop during a write.
func (m *machine) diskTimeout() time.Duration {
	if m.id == "e" {
		return 4 * time.Second
	}
	return 0
}

// checkStopCause reports a violation if a late write has stopped the running node of m, although no write in the
// simulation takes a minute.
func (w *world) checkStopCause(m *machine, err error) {
	if m.diskTimeout() == 0 && errors.Is(err, raftlease.ErrDisk) && strings.Contains(err.Error(), "timed out") {
		w.reportViolation(fmt.Errorf("a late write has stopped node %s: %w", m.id, err))
	}
}

func failLogWrites(_ *world, m *machine) func() {
	m.disk.setFault(logWritesOnly(func() (time.Duration, error) { return 0, errIO }))
	return m.repairDisk
}

// crashInWrite slows down a node's next log write, and crashes the node in the middle of it. If the node is the leader,
// its followers have the entry by then, while its own disk may lose the entry.
func crashInWrite(w *world, m *machine) func() {
	const writeTime = 400 * time.Millisecond
	var begun atomic.Bool
	repaired := false
	m.disk.setFault(logWritesOnly(func() (time.Duration, error) {
		if !begun.CompareAndSwap(false, true) {
			return 0, nil
		}
		time.AfterFunc(writeTime/2, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			if !repaired {
				w.stop(m, true)
			}
		})
		return writeTime, nil
	}))
	return func() {
		repaired = true
		m.repairDisk()
		w.restartAsync(m)
	}
}

// hangNextWrite delays the next write of a randomly chosen kind, and may then fail it.
func hangNextWrite(w *world, m *machine) func() {
	err := error(nil)
	if w.coinFlip() {
		err = errIO
	}
	return w.injectNextWriteFault(m, time.Duration((0.2+0.8*w.randomFloat())*float64(diskHangTime)), err)
}

func failNextWrite(w *world, m *machine) func() { return w.injectNextWriteFault(m, 0, errIO) }

func (w *world) injectNextWriteFault(m *machine, duration time.Duration, err error) func() {
	kind := writeKinds[int(w.randomFloat()*float64(len(writeKinds)))]
	w.tracef("the next write of a %s at %s takes %v, and returns: %v", kind, m.id, duration, err)
	var done atomic.Bool
	m.disk.setFault(func(actual writeKind) (time.Duration, error) {
		if actual != kind || !done.CompareAndSwap(false, true) {
			return 0, nil
		}
		w.tracef("the faulty write starts")
		return duration, err
	})
	return m.repairDisk
}
