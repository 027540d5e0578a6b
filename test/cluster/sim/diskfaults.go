package sim

import (
	"sync/atomic"
	"time"
)

// hang is how long a hung disk takes for a write: longer than a node waits.
const hang = 15 * time.Second

// logOnly is a fault of writes to the log.
func logOnly(fault func() (time.Duration, error)) func(write) (time.Duration, error) {
	return func(of write) (time.Duration, error) {
		if of != writeLog {
			return 0, nil
		}
		return fault()
	}
}

func (m *machine) mendDisk() { m.disk.set(nil) }

func slowDisk(w *world, m *machine) func() {
	m.disk.set(logOnly(func() (time.Duration, error) {
		return time.Duration(w.noise.float() * float64(300*time.Millisecond)), nil
	}))
	return m.mendDisk
}

// slowFlush makes every write slow, and just not too slow for a node. Renewals need
// no disk, and a holder at another node must not notice. One node at a time: a majority has
// to be quick, or there may be no leader.
func slowFlush(w *world, m *machine) func() {
	for _, id := range w.ids {
		if !w.machines[id].disk.isGood() {
			return nothing
		}
	}
	end := nothing
	if other := w.other(m); other != nil && other.process != nil {
		end = w.beside(other.process)
	}
	most := time.Duration(w.float() * float64(3500*time.Millisecond))
	m.disk.set(func(write) (time.Duration, error) {
		return time.Duration((0.5 + w.noise.float()/2) * float64(most)), nil
	})
	return func() {
		m.mendDisk()
		end()
	}
}

// slowDisks makes the writes of all nodes slow at once, as on one network storage.
func slowDisks(w *world, _ *machine) func() {
	for _, id := range w.ids {
		w.machines[id].disk.set(func(write) (time.Duration, error) {
			return time.Duration(w.noise.float() * float64(700*time.Millisecond)), nil
		})
	}
	return func() {
		for _, id := range w.ids {
			w.machines[id].mendDisk()
		}
	}
}

func hungDisk(_ *world, m *machine) func() {
	m.disk.set(logOnly(func() (time.Duration, error) { return hang, nil }))
	return m.mendDisk
}

func badDisk(_ *world, m *machine) func() {
	m.disk.set(logOnly(func() (time.Duration, error) { return 0, errIO }))
	return m.mendDisk
}

// crashInWrite crashes a node in the middle of its next write to the log, which is slow. The followers
// of a leader have the entry by then, and its own disk may lose it.
func crashInWrite(w *world, m *machine) func() {
	const takes = 400 * time.Millisecond
	var begun atomic.Bool
	mended := false
	m.disk.set(logOnly(func() (time.Duration, error) {
		if !begun.CompareAndSwap(false, true) {
			return 0, nil
		}
		time.AfterFunc(takes/2, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			if !mended {
				w.stop(m, true)
			}
		})
		return takes, nil
	}))
	return func() {
		mended = true
		m.mendDisk()
		w.goOn(m)
	}
}

// hungWrite and badWrite are for the next write of one kind, whichever that is.
func hungWrite(w *world, m *machine) func() {
	err := error(nil)
	if w.toss() {
		err = errIO
	}
	return w.oneWrite(m, time.Duration((0.2+0.8*w.float())*float64(hang)), err)
}

func badWrite(w *world, m *machine) func() { return w.oneWrite(m, 0, errIO) }

func (w *world) oneWrite(m *machine, takes time.Duration, err error) func() {
	kind := writes[int(w.float()*float64(len(writes)))]
	w.tell("the next write of a %s at %s takes %v, and returns: %v", kind, m.id, takes, err)
	var done atomic.Bool
	m.disk.set(func(of write) (time.Duration, error) {
		if of != kind || !done.CompareAndSwap(false, true) {
			return 0, nil
		}
		w.tell("it is now")
		return takes, err
	})
	return m.mendDisk
}
