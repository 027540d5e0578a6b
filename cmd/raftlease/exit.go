package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/secure"
)

// Exit codes. Those from 64 to 78 are the closest matches in sysexits.h. Those from 124 up follow timeout(1) and
// the shells.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitUnavailable = 69
	exitUnknown     = 70
	exitLost        = 74
	exitHeld        = 75
	exitDenied      = 77
	exitTooLong     = 124
	exitNotRunnable = 126
	exitNotFound    = 127
)

// usageError reports an invalid command line.
type usageError struct{ error }

// localError reports a failure of this process, such as a node that cannot start. Its exit code is 1, even if it
// wraps an error from a cluster.
type localError struct{ error }

// exitCodeError is an error with an explicit exit code.
type exitCodeError struct {
	error
	code int
}

// exitCode returns the exit code for err. An unknown outcome takes precedence over the errors that may have
// caused it.
func exitCode(err error) int {
	var usage usageError
	var plain localError
	var coded exitCodeError
	var status exitStatus
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &usage), errors.Is(err, lease.ErrInvalid):
		return exitUsage
	case errors.As(err, &plain):
		return exitFailed
	case errors.As(err, &coded):
		return coded.code
	case errors.Is(err, lease.ErrUnknownOutcome):
		return exitUnknown
	case errors.Is(err, lease.ErrDenied):
		return exitDenied
	case errors.Is(err, errInterrupted):
		return exitFailed
	case errors.Is(err, lease.ErrHeld):
		return exitHeld
	case errors.Is(err, lease.ErrLost):
		return exitLost
	case errors.Is(err, lease.ErrUnavailable), errors.Is(err, lease.ErrClosed):
		return exitUnavailable
	case errors.As(err, &status):
		return status.code
	}
	return exitFailed
}

// reportError prints err and the next step on stderr. With -o json, a command that has printed no document also
// prints the error on stdout. The run command does not, because its stdout belongs to the program.
func (c *cli) reportError(cmd *cobra.Command, err error) {
	if c.output == "json" && !c.resultPrinted && cmd.Name() != "run" {
		_ = c.show(map[string]any{"error": errorJSON(err)}, nil) // the error also goes to stderr
	}
	fmt.Fprintf(c.err, "raftlease: %s\n", errorText(err))
	if advice := c.advice(cmd, err); advice != "" {
		fmt.Fprintln(c.err, redact(advice))
	}
}

// errorText returns the message of err, without repetitions and secrets.
func errorText(err error) string { return redact(dropRepeats(err.Error())) }

// redact removes secrets and passwords from a message, which may quote a misplaced argument.
func redact(text string) string {
	const example = "://user:password@"
	parts := strings.Split(secure.Hide(text), example)
	for i := range parts {
		for _, password := range passwordPatterns {
			parts[i] = password.ReplaceAllString(parts[i], "${1}…${2}")
		}
	}
	return strings.Join(parts, example)
}

const databaseScheme = `(?i:postgres|postgresql|mysql|mariadb|sqlserver)://`

// passwordPatterns each match a password. Groups 1 and 2 are the text before and after it.
var passwordPatterns = []*regexp.Regexp{
	// A whole quoted URL, which may be truncated before its @.
	regexp.MustCompile(`("[^"\s]*` + databaseScheme + `)(?:[^"\\]|\\.)*(")`),
	regexp.MustCompile(`(` + databaseScheme + `[^:/\s…]*:)[^@\n]*(@)`), // a password with spaces
	regexp.MustCompile(`(://[^:/\s…]*:)\S*(@)`),
	regexp.MustCompile(`(\w:)[^\s"]+(@(?:tcp|unix)\()`), // the MySQL driver's form
	regexp.MustCompile(`((?i:password|pwd)=)(?:[^\s"\\]|\\.)+()`),
}

var databaseURL = regexp.MustCompile(databaseScheme)

// dropRepeats removes repeated parts from the message of an error chain. They occur because a store and its
// caller both name the lease.
func dropRepeats(text string) string {
	var parts []string
	for part := range strings.SplitSeq(text, ": ") {
		if !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ": ")
}

// errorJSON returns err in the JSON form that a node uses over HTTP.
func errorJSON(err error) map[string]any {
	detail := wire.Detail(err)
	for _, f := range detail.GetFaults() {
		f.Value = redact(f.Value)
	}
	v := rpc.ErrorJSON(detail, errorText(err))
	switch code := exitCode(err); {
	case code == exitUsage:
		v["code"] = "invalid"
	case code == exitFailed && !errors.Is(err, lease.ErrNotFound):
		v["code"] = "failed"
	}
	return v
}

// notExecuted begins the advice for an error after which the request certainly had no effect.
const notExecuted = "The request was not executed. "

// advice returns the next step after err, or "" if there is none to suggest.
func (c *cli) advice(cmd *cobra.Command, err error) string {
	storeFlag := " --addr " + strings.Join(c.addrs, ",")
	if c.store != "" {
		storeFlag = " --store …" // the URL may contain a password
	}
	if advice := jobsAdvice(cmd, err, storeFlag); advice != "" {
		return advice
	}
	switch exitCode(err) {
	case exitUsage:
		return missingFlags(cmd, err) + fmt.Sprintf("See %q.", cmd.CommandPath()+" --help")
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
	case exitUnknown:
		if cmd.Name() == "break" {
			return fmt.Sprintf("The break may have taken effect. Before you retry, check the current holder with: raftlease get NAME%s", storeFlag)
		}
		if cmd.Name() == "handover" {
			return "The handover may still happen, when the holder releases the lease. It is safe to retry the same command."
		}
		return "The request may have taken effect. It is safe to retry the same command."
	case exitUnavailable:
		if c.store != "" {
			return notExecuted + databaseAdvice(err)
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
		if slices.Contains([]string{"health", "top", "why"}, cmd.Name()) { // these only report
			return majority + storeFlag
		}
		return notExecuted + majority + storeFlag
	}
	if _, free := errors.AsType[freeError](err); free {
		return "The next owner that asks for the lease gets it."
	}
	if errors.Is(err, lease.ErrNotFound) {
		return "List the existing leases with: raftlease ls" + storeFlag
	}
	return ""
}
