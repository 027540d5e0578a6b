package text

import (
	"testing"

	"github.com/raftlease/raftlease/internal/base/input"
)

// The words are exact, and a flag accepts them.
func TestDurationInWords(t *testing.T) {
	for _, want := range []string{"0 seconds", "1 minute 1 second", "1 minute 1.14 seconds", "6 minutes", "1 hour", "1 day 12 hours", "180 days"} {
		d, err := input.Duration(want)
		if got := DurationInWords(d); got != want || err != nil {
			t.Errorf("DurationInWords(%v) = %q, want %q (%v)", d, got, want, err)
		}
	}
}
