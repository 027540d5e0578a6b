package lease

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/base/wait"
)

// waitQueue holds the callers of this process that wait for the same leases of one store value, if the store cannot
// queue them itself. Only the first idle caller asks the store, and all share one subscription to releases, so the cost
// of a grant does not depend on how many wait.
//
// A queue exists only from a refusal until its last caller has left, so a free lease never passes through one. It only
// decides when a caller asks. Each caller acquires under its own owner, and exclusivity depends on the store alone.
//
// Its methods need queuesMu, unless they say otherwise.
type waitQueue struct {
	key     queueKey
	set     *queueSet
	callers []*queuedCaller // in order of arrival

	refusal      error         // names the latest known holder
	blockingName string        // the name in refusal
	failing      bool          // a request has failed or stalled since, so refusal may be wrong
	roundTrip    time.Duration // of the latest request that the store granted or refused
	subscription subscription
	polls        pollSchedule
}

// queueKey has all that the callers of one queue must have in common, so that one can ask for the others.
type queueKey struct {
	store     any    // the store or, if that is not comparable, a value that no other caller has
	names     string // sorted, one per line
	slots     int
	ttl, poll time.Duration
	standby   bool
}

// queueSet is the queues of a process.
type queueSet struct {
	bubble     string
	queues     map[queueKey]*waitQueue
	earlyPolls pollBudget
}

var (
	queuesMu sync.Mutex // guards queueSets, and all their queues and callers

	// queueSets has a set for each testing/synctest bubble, because bubbles can share neither channels nor times.
	queueSets = map[string]*queueSet{}
)

// joinIfOthersWait appends c to its queue if other callers are idle there, and returns their refusal. Otherwise it
// returns nil, and c must ask the store itself.
func (c *queuedCaller) joinIfOthersWait() error {
	bubble := clock.Bubble()
	queuesMu.Lock()
	defer queuesMu.Unlock()
	set := queueSets[bubble]
	if set == nil {
		return nil
	}
	q := set.queues[c.key]
	if q == nil || q.failing || q.firstIdle() == nil {
		return nil
	}
	c.queue, q.callers = q, append(q.callers, c)
	// The lease may have become free since the last poll, and c would have found it so. Even a watch can lag, as on a follower.
	if q.awaitsOwnRelease() {
		q.pollWithin(notificationGrace)
	} else {
		q.pollWithin(0)
	}
	return q.refusal
}

// join appends c to its queue, which it creates if necessary. The caller holds queuesMu.
func (c *queuedCaller) join() {
	bubble := clock.Bubble()
	set := queueSets[bubble]
	if set == nil {
		set = &queueSet{bubble: bubble, queues: map[queueKey]*waitQueue{}}
		queueSets[bubble] = set
	}
	q := set.queues[c.key]
	if q == nil {
		q = &waitQueue{key: c.key, set: set}
		set.queues[c.key] = q
	}
	c.queue, q.callers = q, append(q.callers, c)
}

// remove takes c out of q. If c was the last caller, it forgets q and returns the subscription, which the caller must end.
func (q *waitQueue) remove(c *queuedCaller) subscription {
	i := slices.Index(q.callers, c)
	q.callers = slices.Delete(q.callers, i, i+1)
	if len(q.callers) > 0 {
		q.wakeHead()
		return subscription{}
	}
	delete(q.set.queues, q.key)
	if len(q.set.queues) == 0 {
		delete(queueSets, q.set.bubble)
	}
	return q.subscription
}

func (q *waitQueue) firstIdle() *queuedCaller {
	for _, c := range q.callers {
		if c.state == callerIdle {
			return c
		}
	}
	return nil
}

// head returns the caller that is polling the store or is the next to do so, or nil if there is none.
func (q *waitQueue) head() *queuedCaller {
	for _, c := range q.callers {
		if c.state == callerIdle || c.state == callerPolling {
			return c
		}
	}
	return nil
}

func (q *waitQueue) wakeHead() {
	if c := q.head(); c != nil {
		wait.Wake(c.wake)
	}
}

// pollWithin makes the head start a request after at most d.
func (q *waitQueue) pollWithin(d time.Duration) {
	q.polls.request(time.Now().Add(d))
	q.wakeHead()
}

// sharePermits gives one of the free permits to each idle caller, and returns those that are left. The callers acquire
// them concurrently, so a distant store does not limit a semaphore to one grant per round trip. It locks queuesMu.
func (q *waitQueue) sharePermits(free []string) []string {
	queuesMu.Lock()
	defer queuesMu.Unlock()
	for _, c := range q.callers {
		if len(free) == 0 {
			break
		}
		if c.state == callerIdle {
			c.state, c.permit, free = callerOffered, free[0], free[1:]
			wait.Wake(c.wake)
		}
	}
	if len(free) > 0 { // for callers that are about to be refused another permit
		q.pollWithin(0)
	}
	q.wakeHead()
	return free
}

// recordHolder notes the response to a request, as a refusal. own means that a caller of q has become the holder.
func (q *waitQueue) recordHolder(refusal error, own bool) *HeldError {
	held, _ := errors.AsType[*HeldError](refusal)
	q.refusal, q.blockingName, q.failing = refusal, held.Name, false
	q.polls.observeHolder(held.Token, own)
	return held
}

// passOver lets the queue go on without c, whose request has failed or stalled. In an outage this happens to each caller
// in turn, so each learns the error from the store.
func (q *waitQueue) passOver(c *queuedCaller) {
	if c.state != callerAlone {
		c.state, q.failing = callerAlone, true
		q.pollWithin(0)
	}
}

// awaitsOwnRelease reports whether a former caller of q holds the lease, and a Notifier will signal its release. That
// store can delay the signal to give other processes a turn, which an early poll would take away.
func (q *waitQueue) awaitsOwnRelease() bool {
	return q.subscription.hint != nil && !q.subscription.watches && q.polls.ownHolder && q.key.slots <= 1
}

// pollsEarly reports whether q needs early polls to notice a release soon.
func (q *waitQueue) pollsEarly() bool {
	return !q.key.standby && !q.subscription.watches && !q.awaitsOwnRelease()
}
