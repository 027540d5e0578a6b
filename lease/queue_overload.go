package lease

import (
	"cmp"
	"slices"
	"time"
)

// timeLimits are the times by which a caller must have finished. A zero time is no limit.
type timeLimits struct {
	arrived time.Time
	waitBy  time.Time // for the wait: Job.MaxWait, or the context's deadline
	workBy  time.Time // for the work: the context's deadline, if the work runs under that context
}

// resembles reports whether l has the same kind of limit as other, and at most twice the time.
func (l timeLimits) resembles(other timeLimits) bool {
	total := func(l timeLimits) time.Duration { return timeUntil(cmp.Or(l.workBy, l.waitBy), l.arrived) }
	return l.workBy.IsZero() == other.workBy.IsZero() && total(l)/2 <= total(other)
}

// maxGrantSlack is the most time that a caller reserves for a grant that takes longer than earlier ones.
const maxGrantSlack = 25 * time.Millisecond

// overload tells which callers a grant would be wasted on. In a queue that gets more requests than it can serve, the
// oldest caller is always about to give up. Serving it first keeps the lease busy, and completes nothing. Its methods read no clock
// and do no I/O.
type overload struct {
	until     time.Time     // the queue counts as overloaded until then
	grantTime time.Duration // of the latest request that was granted
	workTime  time.Duration // what the work needs; 0 until a deadline has cut work off
	lastWork  time.Duration // of the latest work that finished
}

// noteMiss records that a caller has reached a limit. The overload lasts for as long again as that caller had.
func (o *overload) noteMiss(c timeLimits, now time.Time) {
	if until := now.Add(now.Sub(c.arrived)); until.After(o.until) {
		o.until = until
	}
}

// noteWork records that a caller has worked from granted until ended.
func (o *overload) noteWork(c timeLimits, granted, ended time.Time) {
	worked, total := ended.Sub(granted), c.workBy.Sub(c.arrived)
	switch {
	case c.workBy.IsZero():
	case ended.Before(c.workBy):
		o.lastWork = worked
		o.workTime -= max(o.workTime-worked, 0) / 16
	case granted.Sub(c.arrived) > total/10: // otherwise the wait is not to blame
		o.noteMiss(c, c.workBy)
		// The step is limited, because work that hangs until its deadline says nothing about the rest.
		step := min(worked, max(o.workTime, cmp.Or(o.lastWork, worked))) / 2
		o.workTime = max(o.workTime, min(o.workTime+step, total-total/10))
	}
}

// isLate reports whether c lacks the time to get a grant, or to finish its work after that.
func (o *overload) isLate(c timeLimits, now time.Time) bool {
	lacks := func(limit time.Time, work time.Duration) bool {
		if limit.IsZero() {
			return false
		}
		total := limit.Sub(c.arrived)
		needed := work + min(3*o.grantTime+min(total/20, maxGrantSlack), total/2)
		if work >= total { // the estimate comes from callers of another kind
			needed = total / 2
		}
		return limit.Sub(now) < needed
	}
	return now.Before(o.until) && (lacks(c.waitBy, 0) || lacks(c.workBy, o.workTime))
}

// chooseCaller returns the idle caller to serve next, or nil if none is idle. That is the oldest. If it is late, its turn
// goes to an old caller that is not, or else to the youngest, which has the best chance. Always serving the youngest
// would break a healthy queue whose waits are long.
//
// Only a caller that resembles the oldest can take its turn. More patient ones would otherwise get every turn, and no
// work would ever correct an estimate that is too high.
func (o *overload) chooseCaller(callers []*queuedCaller, now time.Time) *queuedCaller {
	first := slices.IndexFunc(callers, func(c *queuedCaller) bool { return c.state == callerIdle })
	if first < 0 {
		return nil
	}
	oldest, chosen, last := callers[first], callers[first], len(callers)-1
	for i, late := first, o.isLate(oldest.limits, now); late && i < last; {
		i = min(i+1+(i-first)/4, last) // the steps grow, because thousands of callers can be late at once
		if c := callers[i]; c.state == callerIdle && c.limits.resembles(oldest.limits) {
			chosen, late = c, o.isLate(c.limits, now)
		}
	}
	return chosen
}
