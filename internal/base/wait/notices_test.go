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
		{fmt.Errorf("job a: %w", node.New(errors.New("waiting for 30s"))), true},
		{fmt.Errorf("job b: %w", node.New(errors.New("waiting for 20s"))), false},
		{node.New(errors.New("the clock is behind")), true},
		{other.New(errors.New("waiting for 30s")), true},
		{node.New(ErrRoutine), false},
		{fmt.Errorf("member a: %w", ErrRoutine), false},
		{plain, true},
		{plain, true},
	} {
		if got := FirstToLog(step.err); got != step.want {
			t.Errorf("step %d (%v): got %v, want %v", i, step.err, got, step.want)
		}
	}
}
