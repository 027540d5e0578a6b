package demo

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	colorCode = regexp.MustCompile("\x1b\\[[0-9;]*m")
	eventTime = regexp.MustCompile(`(?m)^[ \d]{4}\.\d{3}`)
	longText  = strings.Repeat("several ordinary words ", 5) + "end."
)

// narrate returns every kind of line as a terminal shows it, with all times set to zero.
func narrate(columns int, color bool) string {
	var out strings.Builder
	n := &narrator{out: &out, color: color, columns: columns, start: now()}
	n.printOpening("/tmp/raftlease-demo-1234567890", "http://127.0.0.1:7480")
	n.printHeading(1, "Crash", longText, "Short.")
	n.announce("held", "a", 1798761600000000, "%s", longText)
	n.printChecks([]checkResult{{"G1", "one holder", true, longText}, {"SQL loss", "two", true, "seen"}})
	return eventTime.ReplaceAllString(colorCode.ReplaceAllString(out.String(), ""), "   0.000")
}

func TestNarrator_FitsTheTerminal(t *testing.T) {
	words := strings.Fields(narrate(math.MaxInt, false))
	for _, columns := range []int{72, 80, 100, 132} {
		got := narrate(columns, true)
		for line := range strings.SplitSeq(got, "\n") {
			if len(line) > columns {
				t.Errorf("a line exceeds %d columns: %s", columns, line)
			}
		}
		if !slices.Equal(strings.Fields(got), words) {
			t.Errorf("in %d columns, words are broken or missing:\n%s", columns, got)
		}
	}
}

func TestNarrator_WrapsNothingInAPipe(t *testing.T) {
	want := strings.ReplaceAll(`raftlease demo
Nodes a, b and c are separate processes that compete for one lease with a TTL of 3s.
The holder runs a job that writes to a shared resource every `+writeInterval.String()+`, with its fencing token.
Status page: http://127.0.0.1:7480
Data is in /tmp/raftlease-demo-1234567890 and is deleted on exit. Press Ctrl-C to stop.

    time  node             token  event

1. Crash
   LONG
   Short.
   0.000     a  1798761600000000  LONG

Checks (docs/design/overview.md defines the numbered guarantees)
  PASS  G1        one holder  LONG
  PASS  SQL loss  two         seen

All checks passed.
`, "LONG", longText)
	if got := narrate(math.MaxInt, false); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
