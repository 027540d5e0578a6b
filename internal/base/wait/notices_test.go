package wait

import (
	"errors"
	"fmt"
	"testing"
)

func TestFirstToLog_OncePerSourceAndCause(t *testing.T) {
	var node, other Notices
	plain := errors.New("connection refused")
	for i, step := range []struct {
		err  error
		want bool
	}{
		{fmt.Errorf("job a: %w", node.New("waiting for 30s")), true},
		{fmt.Errorf("job b: %w", node.New("waiting for 20s")), false},
		{node.New("the clock is behind"), true},
		{other.New("waiting for 30s"), true},
		{node.New(GrantDelay + " 9s, " + FirstStart), false},
		{errors.New("member a: " + GrantDelay + " 9s, " + FirstStart), false},
		{node.New(GrantDelay + " 9s, after a restore"), true},
		{plain, true},
		{plain, true},
	} {
		if got := FirstToLog(step.err); got != step.want {
			t.Errorf("step %d (%v): got %v, want %v", i, step.err, got, step.want)
		}
	}
}
