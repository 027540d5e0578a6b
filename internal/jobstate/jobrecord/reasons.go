package jobrecord

import (
	"strings"

	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// These starts of a Result.Error are part of the stored format, because they decide what the rules do. A record has no other
// code for them, and replicas of different releases compare them, so never change one. No rule reads any further text.
const (
	ReasonLate      = "it would have started more than " // followed by the job's CatchUp
	ReasonPaused    = "the job was paused"
	ReasonRestored  = "the store was restored, and this time may have run after the backup; rerun it if it has not"
	ReasonOnce      = "a caller of lease.Once " // has done the work outside package jobs
	ReasonDismissed = "an operator dismissed it before it started"
	ReasonUncalled  = "the function was not called: " // of an interrupted run; the others are those of skipped times
)

// IsSkip reports whether o is a skip with the given reason.
func IsSkip(o Result, reason string) bool {
	return o.Outcome == jobstatus.OutcomeSkipped && strings.HasPrefix(o.Error, reason)
}

// WasUncalled reports whether o is a run that was interrupted before its function was called.
func WasUncalled(o Result) bool { return strings.HasPrefix(o.Error, ReasonUncalled) }
