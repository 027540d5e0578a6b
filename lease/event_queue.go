package lease

import (
	"sync"
	"time"
)

// eventQueue logs events and passes them to Job.Events, in order, in a goroutine that exists only
// while there are events. A slow logger or handler therefore delays no renewal.
type eventQueue struct {
	job  Job
	slot time.Time // the default of HoldEvent.Slot
	wg   sync.WaitGroup

	mu         sync.Mutex
	queue      []queuedEvent
	delivering bool // the delivering goroutine is running
	inJeopardy bool // the last event was HoldJeopardy; only the first of a series is logged
}

type queuedEvent struct {
	HoldEvent
	logged bool
}

func (q *eventQueue) add(e HoldEvent) {
	q.mu.Lock()
	defer q.mu.Unlock()
	_, message := logLine(e)
	logged := message != "" && !(q.inJeopardy && e.Kind == HoldJeopardy)
	q.inJeopardy = e.Kind == HoldJeopardy
	if !logged && q.job.Events == nil {
		return
	}
	if e.Slot.IsZero() {
		e.Slot = q.slot
	}
	q.queue = append(q.queue, queuedEvent{e, logged})
	if !q.delivering {
		q.delivering = true
		q.wg.Go(q.deliver)
	}
}

// setSlot changes the default of HoldEvent.Slot while the lease is being renewed.
func (q *eventQueue) setSlot(slot time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.slot = slot
}

func (q *eventQueue) deliver() {
	for {
		q.mu.Lock()
		if len(q.queue) == 0 {
			q.delivering = false
			q.mu.Unlock()
			return
		}
		e := q.queue[0]
		q.queue = q.queue[1:]
		q.mu.Unlock()
		if e.logged {
			q.job.log(e.HoldEvent)
		}
		if q.job.Events != nil {
			q.job.Events(e.HoldEvent)
		}
	}
}

// wait returns when all events have been delivered.
func (q *eventQueue) wait() { q.wg.Wait() }
