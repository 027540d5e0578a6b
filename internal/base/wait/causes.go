package wait

import (
	"slices"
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
	reported []string  // the text of each reported error, without the words that contain a digit
	nextAt   time.Time // the earliest time of the next report
}

// ShouldReport reports whether err is the first error, or has a cause that is new in this outage and the pause has passed.
// If so, it counts err as reported. Errors that differ only in words with numbers, such as the addresses of a cluster's
// members and durations, have the same cause.
func (c *Causes) ShouldReport(err error) bool {
	if time.Now().Before(c.nextAt) {
		return false
	}
	cause := causeOf(err.Error())
	if slices.Contains(c.reported, cause) {
		return false
	}
	c.nextAt = time.Now().Add(firstCausePause << min(len(c.reported), maxCauseDoublings))
	c.reported = append(c.reported, cause)
	return true
}

// ShouldLog is ShouldReport for a loop that only logs. It also leaves out what another job has logged; see [FirstToLog].
func (c *Causes) ShouldLog(err error) bool { return c.ShouldReport(err) && FirstToLog(err) }

// causeOf returns text without the words that contain a digit.
func causeOf(text string) string {
	hasDigit := func(word string) bool { return strings.ContainsFunc(word, unicode.IsDigit) }
	return strings.Join(slices.DeleteFunc(strings.Fields(text), hasDigit), " ")
}
