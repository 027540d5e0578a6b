package lease

import (
	"sync"
	"time"
)

// HoldEventKind says what happened while a Job waited for its lease or held it.
type HoldEventKind string

// The kinds of events, in their order: waiting, unless the name was free; acquired;
// renewed, jeopardy and handover while the job runs; then released, lost or expiring.
// Expiring may also follow lost.
const (
	// HoldWaiting: the lease could not be acquired yet; Err says why. Reported
	// when the kind of reason changes.
	HoldWaiting HoldEventKind = "waiting"
	// HoldAcquired: the job begins. Err is not nil if its token is smaller than that of
	// the tenure before: the store was made anew or set back, and resources that
	// compare tokens (G7) refuse this one.
	HoldAcquired HoldEventKind = "acquired"
	// HoldRenewed: the deadline has moved by a renewal.
	HoldRenewed HoldEventKind = "renewed"
	// HoldJeopardy: a renewal has not worked, and Remaining is the time that is
	// still safe. Reported for each such renewal; HoldRenewed ends it.
	HoldJeopardy HoldEventKind = "jeopardy"
	// HoldHandover: another owner is to have the lease. The job's context has
	// ended, and the lease is held until the job returns. Err is a
	// *HandoverError. Reported once.
	HoldHandover HoldEventKind = "handover"
	// HoldLost: the job's context has ended, perhaps before the job returns; or the
	// lease was lost while it was kept for Job.AtLeast. Err is or wraps a *LostError.
	HoldLost HoldEventKind = "lost"
	// HoldReleased: the job has returned, and the lease was released. Never reported
	// after HoldLost.
	HoldReleased HoldEventKind = "released"
	// HoldExpiring comes in place of HoldReleased when the name stays taken until
	// the grant expires, in Remaining at the latest: as Job.AtLeast wants, or because
	// the release has not worked, and Err says why.
	HoldExpiring HoldEventKind = "expiring"
)

// HoldEvent is one event of a Job.
type HoldEvent struct {
	Kind  HoldEventKind
	Grant Grant // at the moment of the event; without a token while waiting

	// Remaining is the time until the job's context ends unless a renewal
	// works, at the moment of the event.
	Remaining time.Duration

	Err error
}

// eventQueue calls deliver for each event, in order, in a goroutine that exists
// only while there are events.
type eventQueue struct {
	deliver func(HoldEvent) // may be nil
	work    sync.WaitGroup

	mu    sync.Mutex
	queue []HoldEvent
	busy  bool // the goroutine exists
}

func (q *eventQueue) add(e HoldEvent) {
	if q.deliver == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queue = append(q.queue, e)
	if !q.busy {
		q.busy = true
		q.work.Go(q.run)
	}
}

func (q *eventQueue) run() {
	for {
		q.mu.Lock()
		if len(q.queue) == 0 {
			q.busy = false
			q.mu.Unlock()
			return
		}
		e := q.queue[0]
		q.queue = q.queue[1:]
		q.mu.Unlock()
		q.deliver(e)
	}
}

// wait returns when all events have been delivered.
func (q *eventQueue) wait() { q.work.Wait() }
