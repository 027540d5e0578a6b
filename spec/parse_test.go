package spec

import (
	"slices"
	"testing"
)

// The output of an interrupted search does not count as a proof.
func TestParseReport(t *testing.T) {
	const complete = "State-vector 108 byte, depth reached 103, errors: 0\n  1516047 states, stored\npan: elapsed time 2.2 seconds\n"
	for _, c := range []struct {
		name, output string
		complete     bool
		violated     string
	}{
		{"complete", complete, true, ""},
		{"nothing printed", "", false, ""},
		{"too deep", "error: max search depth too small\n" + complete, false, ""},
		{"out of memory", "pan: reached -DMEMLIM bound\n" + complete, false, ""},
		{"stopped", "Warning: Search not completed\n" + complete, false, ""},
		{"violated", "pan:1: assertion violated x (at depth 3)\nState-vector 108 byte, depth reached 3, errors: 1\n", false,
			"assertion violated x (at depth 3)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := parseReport(c.output); got.Complete != c.complete || got.Violated != c.violated {
				t.Errorf("complete %v, violated %q, want %v, %q", got.Complete, got.Violated, c.complete, c.violated)
			}
		})
	}
	got := parseReport(complete + "unreached in proctype granter\n\tlease.pml:20, state 3, \"x\"\n\tlease.pml:21, state 4, \"-end-\"\n" +
		"unreached in init\n\tlease.pml:30, state 1, \"y\"\n")
	if want := []string{`proctype granter lease.pml:20, state 3, "x"`}; got.States != 1516047 || got.Depth != 103 || !slices.Equal(got.Unreached, want) {
		t.Errorf("%d states, depth %d, unreached %q, want 1516047, 103, %q", got.States, got.Depth, got.Unreached, want)
	}
}

// parseTrail returns the events of a counterexample, and skips any warnings before them.
func TestParseTrail(t *testing.T) {
	const out = "  leads\n  ---\n  a tick\n  granter 1 ends\nspin: lease.pml:1, Error: assertion violated\n#processes: 7\n"
	for _, before := range []string{"", "spin: warning, \"lease.pml\" is newer than lease.pml.trail\n"} {
		if got, want := parseTrail(before+out), []string{"a tick", "granter 1 ends"}; !slices.Equal(got, want) {
			t.Errorf("after %q: %q, want %q", before, got, want)
		}
	}
}
