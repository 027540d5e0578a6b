package sqlstore

import (
	"sync"
	"time"
)

// defaultPassDelay keeps a pass from competing with the start of a service, and spares tests and other short programs from it.
const defaultPassDelay = 10 * time.Second

// defaultPruner applies DefaultRetention. Only a new row makes the table grow, so only a new row schedules a pass, at most one
// per maxPruneInterval. A Store that adds no rows, such as a monitor's, thus never deletes any, and between two passes there is
// no goroutine that Close would have to stop. The zero value is ready to use.
type defaultPruner struct {
	mu       sync.Mutex
	timer    *time.Timer // nil unless a pass is scheduled or running
	earliest time.Time   // of the next pass
	failures pruneFailures
}

// noteNewRow schedules a pass, if the default retention applies and none is scheduled.
func (s *Store) noteNewRow() {
	if s.config.Retention != 0 || !s.dialect.prunesByDefault {
		return
	}
	d := &s.defaultPruner
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer == nil && s.lifetime.Err() == nil {
		s.pruning.Add(1)
		d.timer = time.AfterFunc(max(defaultPassDelay, time.Until(d.earliest)), s.runDefaultPass)
	}
}

func (s *Store) runDefaultPass() {
	defer s.pruning.Done()
	d, p := &s.defaultPruner, s.newPrunePass(DefaultRetention)
	// Without the rest, replicas that restart often would take every turn from a store that has a shorter retention.
	pause, err := p.runIfDue(s.lifetime, maxPruneInterval)
	if pause == 0 && s.lifetime.Err() == nil {
		d.failures.recordPass(p, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer, d.earliest = nil, time.Now().Add(maxPruneInterval)
}

// stopPruning drops a scheduled pass, and waits for a running one. The store's lifetime must have ended.
func (s *Store) stopPruning() {
	d := &s.defaultPruner
	d.mu.Lock()
	if d.timer != nil && d.timer.Stop() {
		s.pruning.Done()
	}
	d.mu.Unlock()
	s.pruning.Wait()
}
