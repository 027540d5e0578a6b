package compare

import (
	"context"
	"slices"
	"testing"
	"time"
)

// What is measured, on made-up acts: each is of a worker with a token, at so many
// milliseconds.
func TestOutcome(t *testing.T) {
	type at struct {
		by    string
		token uint64
		ms    int
	}
	const happens = 100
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
		{"one after the other", []at{{"a", 1, 50}, {"a", 1, 150}, {"b", 2, 180}, {"b", 2, 300}}, 0, 30, 0, 0, 0},
		{"a gap before it happens", []at{{"a", 1, 10}, {"b", 2, 90}, {"b", 2, 300}}, 0, 0, 0, 0, 0},
		{"two at once", []at{{"a", 1, 50}, {"b", 2, 150}, {"a", 1, 190}, {"b", 2, 300}}, 40, 0, 1, 0, 1},
		{"a late act that was begun in time", []at{{"a", 1, 50}, {"b", 2, 150}, {"a", 1, 60}, {"b", 2, 300}}, 0, 90, 1, 0, 0},
		{"two at once with one token", []at{{"a", 2, 50}, {"b", 2, 150}, {"a", 2, 190}, {"b", 2, 300}}, 40, 0, 0, 1, 2},
		{"the younger with the smaller token", []at{{"a", 5, 50}, {"b", 2, 150}}, 0, 100, 0, 0, 1},
	} {
		t.Run(c.what, func(t *testing.T) {
			s := newStage(t)
			s.marked = s.began.Add(happens * time.Millisecond)
			for _, x := range c.acts {
				looked := s.began.Add(time.Duration(x.ms) * time.Millisecond)
				s.heard(x.by, report{What: "act", Token: x.token, At: looked.UnixNano()})
			}
			for _, ms := range []int{0, 95, 120, 400} {
				s.heard("b", report{What: "granted", At: s.began.Add(time.Duration(ms) * time.Millisecond).UnixNano()})
			}
			o := s.outcome()
			got := []int{int(o.overlap.Milliseconds()), int(o.idle.Milliseconds()), o.refused, o.admitted, len(o.faults), int(o.mute.Milliseconds())}
			if want := []int{c.overlap, c.idle, c.refused, c.done, c.faults, 280}; !slices.Equal(got, want) {
				t.Errorf("two holders, no holder, rejected, accepted, faults, no grants: %v, want %v", got, want)
			}
		})
	}
}

// A command that was cut off waits, and goes on when the cut is mended.
func TestWires_Cut(t *testing.T) {
	w := newWires()
	ln, err := w.Listen("127.0.0.1:0")
	must(t, err)
	defer ln.Close()
	addr := ln.Addr().String()
	c, err := w.Dial(patient(t), addr)
	must(t, err)
	w.cut("elsewhere", addr)
	if _, err := c.Write([]byte("x")); err == nil {
		t.Error("a connection goes on over a cut")
	}
	gone, cancel := context.WithCancel(patient(t))
	cancel()
	if _, err := w.Dial(gone, addr); err == nil {
		t.Error("a connection was made over a cut")
	}
	w.mend()
	c, err = w.Dial(patient(t), addr)
	must(t, err)
	must(t, c.Close())
}
