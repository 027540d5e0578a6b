package run

import (
	"cmp"
	"errors"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// startGrace is how long the command waits for its store before it prints the store's error.
const startGrace = time.Second

// outageGrace is how long the store must keep failing before the command prints an error that can wait. A database
// usually restarts in less.
const outageGrace = 30 * time.Second

// eventPrinter prints the events of a job. It holds back an error of the store until startGrace has passed, so that a
// database that starts just after the command causes no error text. It is not safe for concurrent use.
type eventPrinter struct {
	show        func(lease.HoldEvent)
	showEnd     func() // reports the end of an outage that show has printed; may be nil
	outageShown bool   // the latest event that show has printed was an error of the store
	graceEnd    time.Time
	outageStart time.Time // when addQuietly got the first error of the current outage; zero if there is none
	cancel      func()    // drops the event that is held back, or waits until it is printed; nil if there is none
}

func newEventPrinter(show func(lease.HoldEvent)) *eventPrinter {
	return &eventPrinter{show: show, graceEnd: time.Now().Add(startGrace)}
}

// add prints e, now or when the grace ends. It replaces an event that is still held back.
func (p *eventPrinter) add(e lease.HoldEvent) {
	p.dropPending()
	p.endOutage(e)
	if e.Kind != lease.HoldWaiting || !errors.Is(e.Err, lease.ErrUnavailable) {
		p.print(e)
		return
	}
	p.showAt(p.graceEnd, e)
}

// addQuietly is add for a command whose output cron would mail. It prints nothing about a wait for another holder, and
// holds back an error of the store until the outage has lasted for outageGrace.
func (p *eventPrinter) addQuietly(e lease.HoldEvent) {
	p.dropPending()
	p.endOutage(e)
	switch {
	case e.Kind != lease.HoldWaiting:
		p.print(e)
	case errors.Is(e.Err, lease.ErrHeld):
		p.outageStart = time.Time{}
	default:
		p.outageStart = cmp.Or(p.outageStart, time.Now())
		p.showAt(p.outageStart.Add(outageGrace), e)
	}
}

func (p *eventPrinter) print(e lease.HoldEvent) {
	p.outageShown = isOutage(e)
	p.show(e)
}

// endOutage calls showEnd if e is the first response of the store after an outage that was printed.
func (p *eventPrinter) endOutage(e lease.HoldEvent) {
	if p.outageShown && !isOutage(e) && p.showEnd != nil {
		p.outageShown = false
		p.showEnd()
	}
}

func isOutage(e lease.HoldEvent) bool {
	return e.Kind == lease.HoldWaiting && !errors.Is(e.Err, lease.ErrHeld)
}

// showAt prints e at the given time, unless dropPending is called before. If the time has passed, it prints e at once.
func (p *eventPrinter) showAt(at time.Time, e lease.HoldEvent) {
	left := time.Until(at)
	if left <= 0 {
		p.print(e)
		return
	}
	printed := make(chan struct{})
	timer := time.AfterFunc(left, func() {
		defer close(printed)
		p.print(e)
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
