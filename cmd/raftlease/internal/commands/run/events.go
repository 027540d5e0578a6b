package run

import (
	"errors"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// startGrace is how long the command waits for its store before it prints the store's error.
const startGrace = time.Second

// eventPrinter prints the events of a job. It holds back an error of the store until startGrace has passed, so that a
// database that starts just after the command causes no error text. It is not safe for concurrent use.
type eventPrinter struct {
	show     func(lease.HoldEvent)
	graceEnd time.Time
	cancel   func() // drops the event that is held back, or waits until it is printed; nil if there is none
}

func newEventPrinter(show func(lease.HoldEvent)) *eventPrinter {
	return &eventPrinter{show: show, graceEnd: time.Now().Add(startGrace)}
}

// add prints e, now or when the grace ends. It replaces an event that is still held back.
func (p *eventPrinter) add(e lease.HoldEvent) {
	p.dropPending()
	left := time.Until(p.graceEnd)
	if left <= 0 || e.Kind != lease.HoldWaiting || !errors.Is(e.Err, lease.ErrUnavailable) {
		p.show(e)
		return
	}
	printed := make(chan struct{})
	timer := time.AfterFunc(left, func() {
		defer close(printed)
		p.show(e)
	})
	p.cancel = func() {
		if !timer.Stop() {
			<-printed
		}
	}
}

// dropPending forgets an event that is still held back.
func (p *eventPrinter) dropPending() {
	if p.cancel != nil {
		p.cancel()
		p.cancel = nil
	}
}
