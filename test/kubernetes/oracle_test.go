//go:build linux

package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// logLine is a line of the log of examples/orders. A job logs "working" with the interval in which it may
// act, and "stopped" before its lease is released. All pods read the same clock.
type logLine struct {
	Time, From, Until time.Time
	Msg, Lease        string
	Token             uint64

	Replica, Night string // of "invoice written"
	Number         int
}

// tenure is the time in which one process considered itself the holder of a lease. If the process was killed, the
// tenure lasts until its deadline, because a frozen process could act for that long.
type tenure struct {
	lease, holder string
	token         uint64
	from, until   time.Time
}

// oracle checks the tenures of one site. It is safe for concurrent use.
type oracle struct {
	mu              sync.Mutex
	tenures         map[string]*tenure
	lastPollAt      time.Time // when the example's poller job last did work
	lastPollProcess string    // the process in which the poller last did work
	invoices        []logLine
	subscriptions   int
}

// recordLine updates the tenures from one log line of a process. It reports whether the line merely continues a known
// tenure.
func (o *oracle) recordLine(process string, l logLine) (continues bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	key := fmt.Sprint(process, " ", l.Lease, " ", l.Token)
	t := o.tenures[key]
	switch {
	case l.Msg == "working":
		continues = t != nil
		if !continues {
			t = &tenure{lease: l.Lease, holder: process, token: l.Token, from: l.From}
			o.tenures[key] = t
		}
		t.until = l.Until
		if l.Lease == "poller" && l.From.After(o.lastPollAt) {
			o.lastPollAt, o.lastPollProcess = l.From, process
		}
	case l.Msg == "invoice written":
		o.invoices = append(o.invoices, l)
	case l.Msg == "subscribing":
		o.subscriptions++
	case l.Msg == "stopped" && t != nil && l.Time.Before(t.until):
		t.until = l.Time
	}
	return continues
}

// lastPoll returns when the example's poller job last did work, and in which pod.
func (o *oracle) lastPoll() (at time.Time, pod string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	pod, _, _ = strings.Cut(o.lastPollProcess, "/")
	return o.lastPollAt, pod
}

// grantedSince returns an error unless a tenure of the lease has begun after the given time.
func (o *oracle) grantedSince(lease string, since time.Time) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, t := range o.tenures {
		if t.lease == lease && t.from.After(since) {
			return nil
		}
	}
	return fmt.Errorf("no tenure has begun since %s", since.Format(timeOfDayLayout))
}

// work returns the invoices that the pods have written, and the number of their subscriptions.
func (o *oracle) work() (invoices []logLine, subscriptions int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.invoices), o.subscriptions
}

// verdict returns the number of tenures and the violations: overlapping tenures, and tokens that do not increase.
func (o *oracle) verdict() (tenures int, violations []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	last := map[string]*tenure{}
	for _, t := range slices.SortedFunc(maps.Values(o.tenures), func(a, b *tenure) int { return a.from.Compare(b.from) }) {
		if before := last[t.lease]; before != nil {
			if t.from.Before(before.until) {
				violations = append(violations, fmt.Sprintf("overlap: %v and %v", before, t))
			}
			if t.token <= before.token {
				violations = append(violations, fmt.Sprintf("the token does not rise: %v and %v", before, t))
			}
		}
		last[t.lease] = t
	}
	return len(o.tenures), violations
}

func (t *tenure) String() string {
	return fmt.Sprintf("%s held %s with token %d from %s to %s", t.holder, t.lease, t.token, t.from.Format(timeOfDayLayout), t.until.Format(timeOfDayLayout))
}

const timeOfDayLayout = "15:04:05.000"

func TestOracle(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	for name, c := range map[string]struct {
		stopped, next int64 // when the first tenure (10 to 20, token 5) stops, 0 for never; when the next starts
		token         uint64
		want          string
	}{
		"after a stop":                           {12, 13, 6, ""},
		"after the deadline of a killed holder":  {0, 21, 6, ""},
		"before a stop":                          {14, 13, 6, "overlap"},
		"before the deadline of a killed holder": {0, 19, 6, "overlap"},
		"the same token":                         {12, 13, 5, "the token does not rise"},
		"a smaller token":                        {12, 13, 4, "the token does not rise"},
	} {
		o := oracle{tenures: map[string]*tenure{}}
		o.recordLine("a", logLine{Msg: "working", Lease: "poller", Token: 5, From: at(10), Until: at(20)})
		o.recordLine("a", logLine{Msg: "working", Lease: "another", Token: 9, From: at(11), Until: at(30)})
		o.recordLine("b", logLine{Msg: "working", Lease: "poller", Token: c.token, From: at(c.next), Until: at(30)})
		if c.stopped != 0 {
			o.recordLine("a", logLine{Msg: "stopped", Lease: "poller", Token: 5, Time: at(c.stopped)})
		}
		_, violations := o.verdict()
		if got, _, _ := strings.Cut(strings.Join(violations, "\n"), ":"); got != c.want {
			t.Errorf("%s: violations %q, want %q", name, violations, c.want)
		}
	}
}
