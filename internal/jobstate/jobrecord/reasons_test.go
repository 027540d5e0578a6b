package jobrecord

import (
	"testing"

	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// Records in users' stores have these texts.
func TestReasons_MatchStoredTexts(t *testing.T) {
	for text, reason := range map[string]string{
		"it would have started more than 1h0m0s late": ReasonLate,
		"the job was paused":                          ReasonPaused,
		"the store was restored, and this time may have run after the backup; rerun it if it has not": ReasonRestored,
		"a caller of lease.Once or lease.RunSchedule has run this or a later time":                    ReasonOnce,
		"a caller of lease.Once has run this or a later time":                                         ReasonOnce,
		"an operator dismissed it before it started":                                                  ReasonDismissed,
	} {
		if !IsSkip(Result{Outcome: jobstatus.OutcomeSkipped, Error: text}, reason) {
			t.Errorf("a skip with the text %q does not have the reason %q", text, reason)
		}
		if IsSkip(Result{Outcome: jobstatus.OutcomeFailed, Error: text}, reason) {
			t.Errorf("a function that returns the error %q counts as skipped", text)
		}
	}
	if !WasUncalled(Result{Outcome: jobstatus.OutcomeInterrupted, Error: "the function was not called: context canceled"}) {
		t.Error("a stored run whose function was not called is not recognized")
	}
}
