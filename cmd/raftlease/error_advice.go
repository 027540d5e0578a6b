package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/database"
	"github.com/raftlease/raftlease/lease"
)

// notExecuted is the first sentence of the advice when the failed request certainly had no effect.
const notExecuted = "The request was not executed. "

// adviceFor returns a sentence that suggests what the user should do about err, or "" if there is no suggestion.
func (c *cli) adviceFor(cmd *cobra.Command, err error) string {
	storeFlag := " --addr " + strings.Join(c.addrs, ",")
	if c.store != "" {
		storeFlag = " --store …" // the URL may contain a password
	}
	if advice := jobsAdvice(cmd, err, storeFlag); advice != "" {
		return advice
	}
	switch exitCode(err) {
	case exitUsage:
		return describeMissingFlags(cmd, err) + fmt.Sprintf("See %q.", cmd.CommandPath()+" --help")
	case exitDenied:
		if !strings.Contains(err.Error(), "access rule") {
			return notExecuted + "Use a secret or certificate that has the required permission."
		}
		return notExecuted + "Use other credentials, or add an access rule; see: raftlease auth check --help"
	case exitHeld:
		return "Try again later, or use --wait to set how long to wait for the lease, such as --wait 5m."
	case exitLost:
		if cmd.Name() == "break" {
			return "The lease does not have this token now. Check the current holder with: raftlease get NAME" + storeFlag
		}
		return "Stop any work that depends on this lease. To continue, acquire it again and use the new token."
	case exitOutcomeUnknown:
		if cmd.Name() == "break" {
			return fmt.Sprintf("The break may have taken effect. Before you retry, check the current holder with: raftlease get NAME%s", storeFlag)
		}
		if cmd.Name() == "handover" {
			return "The handover may still happen, when the holder releases the lease. It is safe to retry the same command."
		}
		return "The request may have taken effect. It is safe to retry the same command."
	case exitUnavailable:
		if cmd.Name() == "prune" { // its earlier steps were executed
			return database.Advice(err)
		}
		if c.store != "" {
			return notExecuted + database.Advice(err)
		}
		if _, full := errors.AsType[*lease.FullError](err); full {
			return notExecuted + "Check the limits and their usage with: raftlease cluster status" + storeFlag
		}
		if errors.Is(err, errGrantDelay) {
			return "After a restore or a recovery, the cluster resumes automatically when the earlier leases have expired."
		}
		if cmd.Name() == "status" {
			return "The cluster needs a majority of its voters, and takes a moment to elect a leader after they start. " +
				"If this persists, check --addr, start the nodes that are down, and read their logs."
		}
		const majority = "The cluster needs a majority of its voters. Check which are up with: raftlease cluster status"
		if slices.Contains([]string{"health", "top", "why"}, cmd.Name()) { // these commands only display state
			return majority + storeFlag
		}
		return notExecuted + majority + storeFlag
	}
	if _, free := errors.AsType[freeLeaseError](err); free {
		return "The next owner that asks for the lease gets it."
	}
	if errors.Is(err, lease.ErrNotFound) {
		return "List the existing leases with: raftlease ls" + storeFlag
	}
	return ""
}

// describeMissingFlags returns a sentence such as "--owner is required. " for the unset flags that caused err. It
// returns "" if there are no such flags.
func describeMissingFlags(cmd *cobra.Command, err error) string {
	invalid, ok := errors.AsType[*lease.InvalidError](err)
	if !ok {
		return ""
	}
	var missing []string
	for _, f := range invalid.Faults {
		name, isFlag := strings.CutPrefix(f.Field, "--")
		if isFlag && !cmd.Flags().Changed(name) && slices.Contains([]string{`""`, "0", "0s"}, f.Value) {
			missing = append(missing, f.Field)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %s required. ", strings.Join(missing, " and "), isOrAre(len(missing)))
}
