package memstore

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// noDeadline is the next deadline of a Store that has no grants.
const noDeadline = time.Duration(math.MaxInt64)

// expireDueGrants ends every grant whose deadline has passed. While all grants are renewed in time, it scans the records about
// once per TTL.
func (s *Store) expireDueGrants(now time.Duration) {
	if s.nextDeadline > now {
		return
	}
	s.nextDeadline = noDeadline
	var due []*record
	for _, r := range s.records {
		switch {
		case r.owner == "":
		case r.deadline <= now:
			due = append(due, r)
		default:
			s.nextDeadline = min(s.nextDeadline, r.deadline)
		}
	}
	// Sort by name too, so that grants with equal deadlines end in a deterministic order.
	slices.SortFunc(due, func(a, b *record) int {
		return cmp.Or(cmp.Compare(a.deadline, b.deadline), cmp.Compare(a.name, b.name))
	})
	for _, r := range due {
		s.endGrant(r, lease.EventExpired, now)
	}
}

// armTimer makes the timer fire no later than the earliest deadline, so that waiters and watchers see an expiry even
// if no other call arrives. A timer that fires too early finds nothing to expire and is set again, which is cheaper
// than resetting it at every renewal.
func (s *Store) armTimer(now time.Duration) {
	if s.closed || s.timerFiresAt <= s.nextDeadline {
		return
	}
	s.timerFiresAt = s.nextDeadline
	if s.timer == nil {
		s.timer = time.AfterFunc(s.nextDeadline-now, s.onTimer)
	} else {
		s.timer.Reset(s.nextDeadline - now)
	}
}

func (s *Store) onTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.timerFiresAt = noDeadline
	now := s.now()
	s.expireDueGrants(now)
	s.armTimer(now)
}
