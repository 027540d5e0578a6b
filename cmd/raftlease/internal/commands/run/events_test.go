package run

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func TestEventPrinter_HoldsBackAnErrorForASecond(t *testing.T) {
	const waiting, acquired = lease.HoldWaiting, lease.HoldAcquired
	for _, c := range []struct {
		reason error
		waited time.Duration
		want   []lease.HoldEventKind
	}{
		{lease.ErrUnavailable, 900 * time.Millisecond, []lease.HoldEventKind{acquired}},
		{lease.ErrUnavailable, 1100 * time.Millisecond, []lease.HoldEventKind{waiting, acquired}},
		{lease.ErrHeld, time.Millisecond, []lease.HoldEventKind{waiting, acquired}},
		{lease.ErrDenied, time.Millisecond, []lease.HoldEventKind{waiting, acquired}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []lease.HoldEventKind
			p := newEventPrinter(func(e lease.HoldEvent) { got = append(got, e.Kind) })
			p.add(lease.HoldEvent{Kind: waiting, Err: c.reason})
			time.Sleep(c.waited)
			p.add(lease.HoldEvent{Kind: acquired})
			time.Sleep(time.Minute)
			if !slices.Equal(got, c.want) {
				t.Errorf("%v for %v: printed %q, want %q", c.reason, c.waited, got, c.want)
			}
		})
	}
}

// cron mails all output, so only an outage that lasts may be printed.
func TestEventPrinter_QuietlyPrintsOnlyALastingOutage(t *testing.T) {
	down, unknown, full, held := lease.ErrUnavailable, lease.ErrUnknownOutcome, error(&lease.FullError{}), lease.ErrHeld
	for name, c := range map[string]struct{ every20s, want []error }{
		"a short outage":    {every20s: []error{down}},
		"a holder":          {every20s: []error{held, nil, nil}},
		"two short outages": {every20s: []error{down, held, down}},
		"a long outage":     {[]error{down, nil, nil}, []error{down}},
		"changing errors":   {[]error{down, unknown, full}, []error{unknown, full}},
	} {
		synctest.Test(t, func(t *testing.T) {
			printed := make(chan error, 10)
			p := newEventPrinter(func(e lease.HoldEvent) { printed <- e.Err })
			for _, err := range c.every20s {
				if err != nil {
					p.addQuietly(lease.HoldEvent{Kind: lease.HoldWaiting, Err: err})
				}
				time.Sleep(20 * time.Second)
			}
			p.addQuietly(lease.HoldEvent{Kind: lease.HoldAcquired})
			time.Sleep(time.Minute)
			close(printed)
			var got []error
			for err := range printed {
				if err != nil {
					got = append(got, err)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: printed %v, want %v", name, got, c.want)
			}
		})
	}
}

// The end of an outage is reported once, and only if the outage itself was printed.
func TestEventPrinter_ReportsTheEndOfAnOutage(t *testing.T) {
	for name, add := range map[string]func(*eventPrinter, lease.HoldEvent){"add": (*eventPrinter).add, "addQuietly": (*eventPrinter).addQuietly} {
		for _, next := range []lease.HoldEvent{{Kind: lease.HoldWaiting, Err: lease.ErrHeld}, {Kind: lease.HoldAcquired}} {
			for outage, want := range map[time.Duration]int{startGrace / 2: 0, time.Minute: 1} {
				synctest.Test(t, func(t *testing.T) {
					p, ends := newEventPrinter(func(lease.HoldEvent) {}), 0
					p.showEnd = func() { ends++ }
					add(p, lease.HoldEvent{Kind: lease.HoldWaiting, Err: lease.ErrUnavailable})
					time.Sleep(outage)
					add(p, lease.HoldEvent{Kind: lease.HoldWaiting, Err: lease.ErrUnavailable})
					add(p, next)
					add(p, lease.HoldEvent{Kind: lease.HoldAcquired})
					if ends != want {
						t.Errorf("%s, %s after an outage of %v: its end was reported %d times, want %d", name, next.Kind, outage, ends, want)
					}
				})
			}
		}
	}
}
