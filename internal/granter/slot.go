package granter

import (
	"container/heap"
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// slot is what the granter knows about one name: the live grant, if there is
// one, and the queue of those who wait for it. Guarded by Granter.mu.
type slot struct {
	name string

	live     bool
	owner    string
	token    uint64
	revision uint64
	// recorded is the ttl in the replicated state: a take-over restarts that one,
	// so a longer renewal must go through the log first (rule 16).
	recorded time.Duration
	// deadline is when the grant may be ended, by the granter's clock. It never
	// moves back while the grant lives.
	deadline time.Duration
	// claimed says that another call of the owner relies on the grant, so that it
	// is not ended when the call that won it has gone.
	claimed bool
	// ending is set while an Expire of this grant at this revision is under way. Renewals wait
	// for its outcome: if they were answered now, the expiry could follow them in the log (rule 4).
	ending   bool
	renewals []*call

	// For a Picture only.
	renewed time.Duration // for how long the holder has renewed last; 0 when it has not
	silent  bool
	notes   *notes

	queue     queue
	next      *call   // the one in the queue whose Acquire is under way; or nil
	handovers []*call // that are pending; the first one counts

	due     time.Duration // when the granter looks at the slot next
	heapPos int           // -1 when it does not
}

// is reports whether the live grant of s has this owner and token. s may be nil.
func (s *slot) is(owner string, token uint64) bool {
	return s != nil && s.live && s.owner == owner && s.token == token
}

// extend moves the deadline to at least now + ttl as a granter counts it. A
// shorter ttl never takes back a promise already made.
func (s *slot) extend(now, ttl time.Duration) { s.deadline = max(s.deadline, now+lease.Longer(ttl)) }

// follow takes over what the state machine says of the live grant, which was
// granted or refreshed for ttl.
func (s *slot) follow(l state.Lease, now, ttl time.Duration) {
	if !s.live || s.token != l.Token {
		s.live, s.owner, s.token = true, l.Owner, l.Token
		s.deadline, s.claimed = 0, false
	}
	if s.revision != l.Revision {
		s.endingDecided() // an Expire under way names the revision before this one
	}
	s.revision, s.recorded = l.Revision, l.TTL
	s.extend(now, ttl)
	s.heard(0)
}

// free forgets the grant, which has ended.
func (s *slot) free() {
	s.endingDecided()
	s.heard(0)
	s.live, s.owner, s.token, s.revision = false, "", 0, 0
}

func (s *slot) endingDecided() {
	for _, c := range s.renewals {
		c.fail(errChanged)
	}
	s.ending, s.renewals = false, nil
}

// agenda is a heap of slots by the time at which to look at them. Renewals do
// not touch it: a slot whose deadline has moved is put back when it comes up.
type agenda []*slot

func (a agenda) Len() int           { return len(a) }
func (a agenda) Less(i, j int) bool { return a[i].due < a[j].due }
func (a agenda) Swap(i, j int) {
	a[i], a[j] = a[j], a[i]
	a[i].heapPos, a[j].heapPos = i, j
}

// Push implements heap.Interface.
func (a *agenda) Push(x any) {
	s := x.(*slot)
	s.heapPos = len(*a)
	*a = append(*a, s)
}

// Pop implements heap.Interface.
func (a *agenda) Pop() any {
	old := *a
	s := old[len(old)-1]
	old[len(old)-1] = nil
	*a = old[:len(old)-1]
	s.heapPos = -1
	return s
}

// schedule puts s on the agenda, or moves it, to be looked at when due.
func (a *agenda) schedule(s *slot, due time.Duration) {
	s.due = due
	if s.heapPos < 0 {
		heap.Push(a, s)
	} else {
		heap.Fix(a, s.heapPos)
	}
}

func (a *agenda) drop(s *slot) {
	if s.heapPos >= 0 {
		heap.Remove(a, s.heapPos)
	}
}
