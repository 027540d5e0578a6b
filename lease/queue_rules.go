package lease

import (
	"cmp"
	"time"
)

// This file has the rules by which a waitQueue chooses a caller and a pause. They read no clock and do no I/O.

// timeLimits are the times by which a caller must have finished. A zero time is no limit.
type timeLimits struct {
	arrived time.Time
	waitBy  time.Time // for the wait: Job.MaxWait, or the context's deadline
	workBy  time.Time // for the work: the context's deadline, if the work runs under that context
}

// maxGrantSlack is the most time that a caller reserves for a grant that takes longer than earlier ones.
const maxGrantSlack = 25 * time.Millisecond

// overload tells which callers a grant would be wasted on. In a queue that gets more requests than it can serve, the
// oldest caller is always about to give up. Serving it first keeps the lease busy, and completes nothing.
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

// chooseCaller returns the oldest of the eligible callers that is not late, or else the youngest, which has the best
// chance. It returns nil if no caller is eligible.
func (o *overload) chooseCaller(callers []*queuedCaller, eligible func(callerState) bool, now time.Time) (chosen *queuedCaller) {
	for _, c := range callers {
		if !eligible(c.state) {
			continue
		}
		chosen = c
		if c.state == callerPolling || !o.isLate(c.limits, now) {
			break
		}
	}
	return chosen
}

// turnTiming says how soon another process notices a release, and how long a queue keeps a lease to itself at least.
type turnTiming struct {
	notice, minStreak time.Duration
	polled            bool
}

// timingFor returns the timing of a store. Two round trips pass before another process's request arrives: one for the
// release, and one for that request.
func timingFor(watches bool, roundTrip time.Duration) turnTiming {
	if watches { // a follower learns of a release with the next commit index, up to 100 ms after the leader
		return turnTiming{notice: 100*time.Millisecond + 2*roundTrip, minStreak: 2 * time.Second}
	}
	return turnTiming{notice: 4*firstPollDelay + 2*roundTrip, minStreak: time.Second, polled: true}
}

const (
	maxPause       = 2 * time.Second
	streakPerPause = 9 // so pauses take at most a tenth of the time
)

// streak measures for how long a queue has passed a lease on among its callers. The process that releases a lease, or
// runs the leader, hears of that first, so other processes would never find the lease free.
type streak struct {
	length      time.Duration // the time in which callers waited, less the time in which none did
	longestGap  time.Duration // between two releases
	lastRelease time.Time
}

// noteRelease records that a caller releases a lease that it has held for held. It returns the pause that is due, or 0.
// A pause ends the streak.
func (s *streak) noteRelease(now time.Time, held time.Duration, othersWait bool, timing turnTiming) (pause time.Duration) {
	gap := min(now.Sub(s.lastRelease), held) // a longer gap includes the time of another process
	s.lastRelease = now
	switch {
	case !othersWait:
		s.length = max(s.length-gap, 0)
		return 0
	case s.length == 0: // passing a lease on once is no streak
		s.length, s.longestGap = gap, 0
		return 0
	}
	s.length, s.longestGap = s.length+gap, max(s.longestGap, gap)
	pause = timing.notice
	if timing.polled {
		pause += s.longestGap / 3 // about the interval that early polls reach in that time; see pollSchedule
	}
	pause = min(pause, maxPause)
	if s.length < max(timing.minStreak, streakPerPause*pause) {
		return 0
	}
	s.length = 0
	return pause
}
