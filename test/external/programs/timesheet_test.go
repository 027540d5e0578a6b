package programs

import (
	"slices"
	"sync"
	"time"
)

// timesheet records who works, as the programs themselves report it. It never asks the store.
type timesheet struct {
	mu     sync.Mutex
	totals totals
	since  time.Time // the latest change of totals.working
}

type totals struct {
	working []int         // the replicas that work now, once for each caller
	tokens  []uint64      // the fencing token of each start, or 0 if the program has none
	peak    int           // the most callers that have worked at once
	overlap time.Duration // how long more than one has worked, up to the latest start or end
}

// begin records that a replica works until end is called.
func (s *timesheet) begin(replica int, token uint64) (end func()) {
	s.update(func(t *totals) {
		t.working, t.tokens = append(t.working, replica), append(t.tokens, token)
		t.peak = max(t.peak, len(t.working))
	})
	return func() {
		s.update(func(t *totals) {
			i := slices.Index(t.working, replica)
			t.working = slices.Concat(t.working[:i], t.working[i+1:]) // a copy, because read shares the slice
		})
	}
}

func (s *timesheet) update(change func(*totals)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.totals.working) > 1 {
		s.totals.overlap += time.Since(s.since)
	}
	s.since = time.Now()
	change(&s.totals)
}

func (s *timesheet) read() totals {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.totals
}
