package membership

import (
	"time"
)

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
