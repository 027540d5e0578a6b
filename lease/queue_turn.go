package lease

import (
	"math"
	"time"
)

const (
	maxPause       = 2 * time.Second
	streakPerPause = 9 // so pauses take at most a tenth of the time

	// unlimited is the time that a caller without a limit has to spare.
	unlimited = time.Duration(math.MaxInt64)
)

// turnTiming describes the other processes of one kind of store.
type turnTiming struct {
	notice    time.Duration // how soon a process that is as near as this one takes a lease that has become free
	farNotice time.Duration // the same for one that is much farther away, or polls rarely
	minPause  time.Duration // however little time the callers have to spare
	minStreak time.Duration
	polled    bool
}

// timingFor returns the timing of a store. Two round trips pass before another process's request arrives: one for the
// release, and one for that request.
func timingFor(watches bool, roundTrip time.Duration) turnTiming {
	if watches { // a follower learns of a release with the next commit index, up to 100 ms after the leader
		return turnTiming{notice: 100*time.Millisecond + 2*roundTrip, minStreak: 2 * time.Second}
	}
	return turnTiming{
		notice: 4*firstPollDelay + 2*roundTrip, farNotice: 250 * time.Millisecond,
		minPause: 4*firstPollDelay + roundTrip, minStreak: time.Second, polled: true,
	}
}

// turns decides when a waitQueue pauses. The process that releases a lease, or runs the leader, hears of that first, so
// other processes would never find the lease free. Its methods read no clock and do no I/O.
//
// Reserving the next permit would need no pause, but would block that permit when its waiter dies. Workers that never
// wait for each other form no queue, so they can keep their leases if they ask again without a break.
type turns struct {
	streak      streak
	lastRelease time.Time

	// The latest pause. A new caller can move its end forward, as far as earliestEnd.
	pauseBegan, earliestEnd, pauseEnd time.Time
}

// streak is a period in which a queue passes a lease on among its callers.
type streak struct {
	length           time.Duration // the time in which callers waited, less the time in which none did
	longestGap       time.Duration // between two releases
	spare            time.Duration // the least time that a caller had left
	releases, misses int
}

// handoff describes a caller's release.
type handoff struct {
	held       time.Duration
	othersWait bool
	spare      time.Duration // how much later this caller and the next could have been served
}

// pauseLeft returns the rest of the current pause, or a duration that is not positive.
func (t *turns) pauseLeft(now time.Time) time.Duration { return t.pauseEnd.Sub(now) }

// noteRelease starts a pause if one is due, and reports whether it has.
func (t *turns) noteRelease(now time.Time, h handoff, timing turnTiming) bool {
	s, gap := &t.streak, min(now.Sub(t.lastRelease), h.held) // a longer gap includes the time of another process
	t.lastRelease = now
	switch {
	case t.pauseLeft(now) > 0:
		return false
	case !h.othersWait:
		s.length = max(s.length-gap, 0)
		return false
	case s.length == 0: // passing a lease on once is no streak
		*s = streak{length: gap, spare: h.spare}
		return false
	}
	s.length, s.longestGap, s.spare = s.length+gap, max(s.longestGap, gap), min(s.spare, h.spare)
	s.releases++
	pause := timing.notice
	if timing.polled {
		pause += s.longestGap / 3 // about the interval that early polls reach in that time; see pollSchedule
	}
	pause = min(pause, maxPause)
	if s.length < max(timing.minStreak, streakPerPause*max(pause, t.pauseEnd.Sub(t.pauseBegan))) {
		return false
	}
	// There may be no other process, so callers that have little time to spare get a shorter pause, unless they give up anyway.
	limit := max(s.spare/2, timing.minPause)
	if 20*s.misses >= s.releases {
		limit = unlimited
	}
	t.pauseBegan, t.earliestEnd, t.pauseEnd = now, now.Add(min(pause, limit)), now.Add(min(max(pause, timing.farNotice), limit))
	*s = streak{}
	return t.pauseLeft(now) > 0
}

// noteArrival ends a pause as soon as a near process has had its turn. A long pause costs a backlog little, but delays
// many requests while they keep arriving.
func (t *turns) noteArrival(now time.Time) {
	if t.pauseLeft(now) > 0 {
		t.pauseEnd = now.Add(max(t.earliestEnd.Sub(now), 0))
	}
}

// noteMiss records that a caller has reached a limit, unless the latest pause may be the reason.
func (t *turns) noteMiss(c timeLimits) {
	if !c.arrived.Before(t.pauseEnd) {
		t.streak.misses++
	}
}

// timeUntil returns the time from now to limit, which is the zero time if there is no limit.
func timeUntil(limit, now time.Time) time.Duration {
	if limit.IsZero() {
		return unlimited
	}
	return max(limit.Sub(now), 0)
}
