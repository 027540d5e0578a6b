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
