package wait

import (
	"strings"
	"time"
	"unicode"
)

const (
	firstCausePause   = 30 * time.Second
	maxCauseDoublings = 7 // the longest pause is 64 minutes
)

// Causes selects the errors that a retry loop reports during one outage. A store can be unavailable for one reason after
// another, such as a database that is down and then lacks its table, so the first error is not enough. The text of an
// error can also vary while its reason stays the same, so the pause between two reports doubles, from 30 s to about an hour.
//
// The zero value has reported nothing. Assign it when the outage ends.
type Causes struct {
	last    string // the text of the last reported error, without its digits
	reports int
	nextAt  time.Time // the earliest time of the next report
}

// ShouldReport reports whether err is the first error, or has a new cause and the pause has passed. If so, it counts err
// as reported. Errors that differ only in numbers, such as ports and durations, have the same cause.
func (c *Causes) ShouldReport(err error) bool {
	if time.Now().Before(c.nextAt) {
		return false
	}
	cause := strings.Join(strings.FieldsFunc(err.Error(), unicode.IsDigit), "")
	if c.reports > 0 && cause == c.last {
		return false
	}
	c.last, c.nextAt = cause, time.Now().Add(firstCausePause<<min(c.reports, maxCauseDoublings))
	c.reports++
	return true
}
