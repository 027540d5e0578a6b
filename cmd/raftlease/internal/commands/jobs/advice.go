package jobs

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/lease"
)

// lockedRecordAdvice is the advice after jobstore.ErrOtherWriter.
const lockedRecordAdvice = "Another command or a replica has locked the job's record. If that process was killed, " +
	"the lock ends after the job's TTL (15s by default). Then retry the same command."

// adviceFor is the cli.Adviser of the jobs commands.
func adviceFor(cmd *cobra.Command, err error, storeFlag string) string {
	switch code := cli.ExitCode(err); {
	case code == cli.ExitUnavailable && errors.Is(err, jobstore.ErrOtherWriter):
		return cli.NotExecuted + lockedRecordAdvice
	case code == cli.ExitOutcomeUnknown && cmd.Name() == "dismiss":
		return "The time may have been dismissed, and a retry without TIME can dismiss another. Check with: raftlease jobs show NAME" + storeFlag
	case code == cli.ExitOutcomeUnknown && cmd.Name() == "forget":
		return "The job may have been deleted in part. Repeat the command to delete the rest."
	case code == cli.ExitHeld:
		return "The job is running. Remove it from the service, and retry when it has no holder. Check that with: raftlease jobs" + storeFlag
	case code == cli.ExitMaxTimeExceeded:
		return "A retry can cause a second run. See the outcome later with: raftlease jobs show NAME" + storeFlag
	case code == cli.ExitOutcomeUnknown && (cmd.Name() == "trigger" || cmd.Name() == "rerun"):
		return "The run may have been requested, and a retry can cause a second one. Check with: raftlease jobs show NAME" + storeFlag
	case code == cli.ExitOutcomeUnknown && cmd.Name() == "cancel":
		return "The run may have been canceled, and a retry can cancel the next one. Check with: raftlease jobs show NAME" + storeFlag
	case code == cli.ExitLost: // the command lost its internal grant on the job's record, which the operator never sees
		return "The job's record was not changed in time. It is safe to retry the same command."
	case errors.Is(err, lease.ErrNotFound):
		return "List the existing jobs with: raftlease jobs" + storeFlag
	}
	return ""
}
