package compare

import (
	"context"
	"slices"
	"testing"
	"time"
)

// TestOutcome checks the measurements on synthetic writes. Each write has a worker, a token and a time in milliseconds.
func TestOutcome(t *testing.T) {
	type at struct {
		by    string
		token uint64
		ms    int
	}
	const faultAt = 100
	for _, c := range []struct {
		what    string
		acts    []at
		overlap int
		idle    int
		refused int
		done    int
		faults  int
	}{
		{"one holder", []at{{"a", 1, 50}, {"a", 1, 150}, {"a", 1, 300}}, 0, 0, 0, 0, 0},
		{"consecutive holders", []at{{"a", 1, 50}, {"a", 1, 150}, {"b", 2, 180}, {"b", 2, 300}}, 0, 30, 0, 0, 0},
		{"a gap before the fault", []at{{"a", 1, 10}, {"b", 2, 90}, {"b", 2, 300}}, 0, 0, 0, 0, 0},
		{"two at once", []at{{"a", 1, 50}, {"b", 2, 150}, {"a", 1, 190}, {"b", 2, 300}}, 40, 0, 1, 0, 1},
		{"a stale write that started in time", []at{{"a", 1, 50}, {"b", 2, 150}, {"a", 1, 60}, {"b", 2, 300}}, 0, 90, 1, 0, 0},
		{"two at once with one token", []at{{"a", 2, 50}, {"b", 2, 150}, {"a", 2, 190}, {"b", 2, 300}}, 40, 0, 0, 1, 2},
		{"the later grant has the lower token", []at{{"a", 5, 50}, {"b", 2, 150}}, 0, 100, 0, 0, 1},
	} {
		t.Run(c.what, func(t *testing.T) {
			s := newTestbed(t)
			s.faultAt = s.began.Add(faultAt * time.Millisecond)
			for _, x := range c.acts {
				checkedAt := s.began.Add(time.Duration(x.ms) * time.Millisecond)
				s.handleReport(x.by, report{What: "act", Token: x.token, At: checkedAt.UnixNano()})
			}
			for _, ms := range []int{0, 95, 120, 400} {
				s.handleReport("b", report{What: "granted", At: s.began.Add(time.Duration(ms) * time.Millisecond).UnixNano()})
			}
			o := s.outcome()
			got := []int{int(o.overlap.Milliseconds()), int(o.longestWithoutHolder.Milliseconds()), o.rejected, o.accepted, len(o.violations), int(o.longestWithoutGrants.Milliseconds())}
			if want := []int{c.overlap, c.idle, c.refused, c.done, c.faults, 280}; !slices.Equal(got, want) {
				t.Errorf("two holders, no holder, rejected, accepted, faults, no grants: %v, want %v", got, want)
			}
		})
	}
}

// A cut breaks existing connections and blocks new ones until it is healed.
func TestFaultyNetwork_Cut(t *testing.T) {
	w := newFaultyNetwork()
	ln, err := w.Listen("127.0.0.1:0")
	must(t, err)
	defer ln.Close()
	addr := ln.Addr().String()
	c, err := w.Dial(testContext(t), addr)
	must(t, err)
	w.cut("elsewhere", addr)
	if _, err := c.Write([]byte("x")); err == nil {
		t.Error("a connection survived the cut")
	}
	gone, cancel := context.WithCancel(testContext(t))
	cancel()
	if _, err := w.Dial(gone, addr); err == nil {
		t.Error("a connection was made over a cut")
	}
	w.heal()
	c, err = w.Dial(testContext(t), addr)
	must(t, err)
	must(t, c.Close())
}
