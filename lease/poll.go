package lease

import (
	"math/rand/v2"
	"time"
)

const (
	// firstPollDelay is the shortest interval of early polls.
	firstPollDelay = 5 * time.Millisecond

	// notificationGrace is how long a new caller relies on an expected notification before its queue polls.
	notificationGrace = 4 * firstPollDelay

	// A process makes at most one early poll per earlyPollCost, after a burst of earlyPollBurst. Thousands of callers
	// that start to wait for different leases would otherwise crowd out the renewals.
	earlyPollCost  = 2 * time.Millisecond
	earlyPollBurst = 50
)

// pollSchedule decides when a waitQueue asks the store.
//
// Regular polls are at most Job.Poll apart. Early polls find a lease that is held only briefly: their interval is a
// quarter of the time for which the holder has stayed the same, so they end once that exceeds Job.Poll.
type pollSchedule struct {
	regular, early time.Time
	requested      time.Time // by a notification or a new caller; zero if there is no request

	newestToken uint64
	heldSince   time.Time // when newestToken was first seen
	ownHolder   bool      // a caller of the queue got newestToken
}

// observeHolder records the token of a holder. own means that it was granted to a caller of the queue.
func (p *pollSchedule) observeHolder(token uint64, own bool) {
	if token > p.newestToken || own || p.heldSince.IsZero() {
		p.newestToken, p.heldSince, p.ownHolder = max(token, p.newestToken), time.Now(), own
	}
}

// restart schedules the polls that follow a response. The regular one is due after delay.
func (p *pollSchedule) restart(delay time.Duration) {
	p.regular = time.Now().Add(delay)
	p.scheduleEarly()
}

func (p *pollSchedule) scheduleEarly() {
	d := firstPollDelay + time.Since(p.heldSince)/4
	p.early = time.Now().Add(d + rand.N(d/2))
}

// request makes a poll start no later than at. A poll that is in flight does not count, because it may have read too soon.
func (p *pollSchedule) request(at time.Time) {
	if p.requested.IsZero() || at.Before(p.requested) {
		p.requested = at
	}
}

// untilNext returns the time until the next poll. An early poll that is due is charged to budget, or skipped if that is
// used up. With a nil budget there are no early polls.
func (p *pollSchedule) untilNext(budget *pollBudget) time.Duration {
	now := time.Now()
	delay := p.regular.Sub(now)
	if !p.requested.IsZero() {
		delay = min(delay, p.requested.Sub(now))
	}
	if delay <= 0 || budget == nil {
		return delay
	}
	if !p.early.After(now) && !budget.spend(now) {
		p.scheduleEarly()
	}
	return min(delay, p.early.Sub(now))
}

// pollBudget is a token bucket for early polls.
type pollBudget struct{ fullAt time.Time }

// spend takes a token, and returns false if there is none.
func (b *pollBudget) spend(now time.Time) bool {
	debt := max(b.fullAt.Sub(now), 0)
	if debt >= earlyPollBurst*earlyPollCost {
		return false
	}
	b.fullAt = now.Add(debt + earlyPollCost)
	return true
}

// pollDelay returns the delay before the next regular poll of a held lease. remaining is the time until the holder's
// grant expires. The holder may release the lease earlier, so Job.Poll caps the delay.
func (j Job) pollDelay(remaining time.Duration) time.Duration {
	d := min(max(remaining, j.TTL/50), j.Poll)
	return d + rand.N(d/4+1)
}
