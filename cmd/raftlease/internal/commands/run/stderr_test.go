package run

import (
	"context"
	"fmt"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/program"
)

func TestWithLastLines_OnlyAfterAFailure(t *testing.T) {
	timedOut, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		ctx  context.Context
		err  error
		want string
	}{
		{t.Context(), nil, "<nil>"},
		{t.Context(), program.ExitError{Code: 3}, "the program exited with code 3: slow"},
		{timedOut, program.ExitError{Code: 143}, "the program exited with code 143: slow"},
		{timedOut, nil, "the program exited with code 0: slow"},
		{interrupted, program.ExitError{Code: 1}, "the program exited with code 1"},
	} {
		if got := fmt.Sprint(withLastLines(c.ctx, c.err, "slow")); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
