package membership

import (
	"time"
)

const (
	busyInterval  = 300 * time.Millisecond // time between two rounds of probes while there is work to do
	idleInterval  = time.Second            // time between two checks for work while there is none
	probeInterval = 5 * time.Second        // the longest time between two rounds of probes
	actionTimeout = 5 * time.Second        // bounds the actions after one round, and a single registry lookup
	electionTime  = 3 * time.Second        // longer than an election takes when a majority is up

	// searchIntervalPerMember, times the number of members, is the time between two rounds of a leaderless standby.
	searchIntervalPerMember = 50 * time.Millisecond
)

const (
	// registryInterval is the minimum time between two registry requests of one kind.
	registryInterval = 2 * time.Second
	// registryTimeout bounds a sequence of registry requests, such as those that form a cluster.
	registryTimeout = 15 * time.Second
)

// throttle limits one kind of registry request to one per registryInterval. Without it, all nodes would query the
// registry continuously while there is no leader. It is not safe for concurrent use.
type throttle struct{ lastRequestAt time.Time }

// allow reports whether a request may be sent now, and if so counts it.
func (t *throttle) allow() bool {
	if !t.lastRequestAt.IsZero() && time.Since(t.lastRequestAt) < registryInterval {
		return false
	}
	t.lastRequestAt = time.Now()
	return true
}

// condition tracks a problem and the time at which it began. The zero value means that there is no problem.
type condition struct {
	err   error
	since time.Time
}

// observe records the result of the latest check. A nil error clears the condition.
func (c *condition) observe(err error) { c.observeSince(err, time.Now()) }

// observeSince is like observe, but a new problem counts from began. It suits a check that may have waited for a
// timeout.
func (c *condition) observeSince(err error, began time.Time) {
	if err == nil {
		*c = condition{}
		return
	}
	c.err = err
	if c.since.IsZero() {
		c.since = began
	}
}

// duration returns how long the problem has lasted, or 0 if there is none.
func (c condition) duration() time.Duration {
	if c.err == nil {
		return 0
	}
	return time.Since(c.since)
}
