package jobmodel

import (
	"testing"
	"time"
)

// All replicas have failed, so each waits for a second before a retry. The retry of a trigger, which goes first, becomes due
// in that second, and the retry of a rerun waits for it.
func TestAttemptDeadline_AllowsForWorkThatGoesFirst(t *testing.T) {
	due := time.Date(2000, 1, 1, 1, 0, 0, 0, time.UTC)
	rerun, trigger := due.Add(-time.Hour), due.Add(-time.Minute)
	for name, c := range map[string]struct {
		first      time.Time
		after      time.Duration
		isExtended bool
	}{
		"the trigger's retry":        {trigger, reactionTime + 8*time.Millisecond, true},
		"that retry at the deadline": {trigger, reactionTime, true},
		"that retry after two turns": {trigger, 2*reactionTime + time.Millisecond, false},
		"the late retry itself":      {rerun, reactionTime + 8*time.Millisecond, false},
	} {
		started := due.Add(c.after)
		w := &world{calls: []*call{{scheduledAt: c.first, start: started, end: started.Add(time.Second)}}}
		if got := w.attemptDeadline(rerun, due); got.After(started) != c.isExtended {
			t.Errorf("%s starts at %v, and the deadline is %v", name, started, got)
		}
	}
}
