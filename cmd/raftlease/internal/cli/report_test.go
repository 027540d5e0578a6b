package cli

import (
	"errors"
	"testing"

	"github.com/raftlease/raftlease/lease"
)

// A command that has failed halfway must not report the code of its cause, which says that nothing was executed.
func TestErrorJSON_UnknownOutcomeHidesItsCause(t *testing.T) {
	for _, cause := range []error{&lease.HeldError{Name: "a"}, &lease.LostError{Name: "a"}, &lease.FullError{}, &lease.DeniedError{}} {
		if code := ErrorJSON(errors.Join(lease.ErrUnknownOutcome, cause))["code"]; code != "unknown_outcome" {
			t.Errorf("after %T: the code is %v, want unknown_outcome", cause, code)
		}
	}
}
