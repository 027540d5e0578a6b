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

// Exit codes. Those from 64 to 78 are of sysexits.h, where their meaning comes close;
// those from 124 on are as timeout and shells have them.
const (
	exitDone        = 0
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

// usageError is an error of the command line.
type usageError struct{ error }

// plainError is a fault of this process, such as a node that cannot start. Its exit
// code is 1, also where it wraps an error that a cluster answers with.
type plainError struct{ error }

// codedError is an error with an exit code of its own.
type codedError struct {
	error
	code int
}

// exitCode is the exit code of an error. An unknown outcome goes before the errors
// that may have led to it.
func exitCode(err error) int {
	var usage usageError
	var plain plainError
	var coded codedError
	var status exitStatus
	switch {
	case err == nil:
		return exitDone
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

// complain says on stderr what went wrong and what to do about it. With -o json a
// command that has shown nothing also says it on stdout; run leaves that to its program.
func (c *cli) complain(cmd *cobra.Command, err error) {
	if c.output == "json" && !c.shown && cmd.Name() != "run" {
		_ = c.show(map[string]any{"error": errorJSON(err)}, nil) // stderr has it, too
	}
	fmt.Fprintf(c.err, "raftlease: %s\n", say(err))
	if advice := c.advice(cmd, err); advice != "" {
		fmt.Fprintln(c.err, hide(advice))
	}
}

// say returns the text of err.
func say(err error) string { return hide(sayOnce(err.Error())) }

// hide takes secrets and passwords out of a text that may quote an argument in the wrong place.
func hide(text string) string {
	const example = "://user:password@"
	parts := strings.Split(secure.Hide(text), example)
	for i := range parts {
		for _, password := range passwords {
			parts[i] = password.ReplaceAllString(parts[i], "${1}…${2}")
		}
	}
	return strings.Join(parts, example)
}

const databaseScheme = `(?i:postgres|postgresql|mysql|mariadb|sqlserver)://`

// passwords match one, with what comes before and after it as groups.
var passwords = []*regexp.Regexp{
	regexp.MustCompile(`("[^"\s]*` + databaseScheme + `)(?:[^"\\]|\\.)*(")`), // all of it: it may be cut short before its @
	regexp.MustCompile(`(` + databaseScheme + `[^:/\s…]*:)[^@\n]*(@)`),       // with spaces
	regexp.MustCompile(`(://[^:/\s…]*:)\S*(@)`),
	regexp.MustCompile(`(\w:)[^\s"]+(@(?:tcp|unix)\()`), // as MySQL's driver writes it
	regexp.MustCompile(`((?i:password|pwd)=)(?:[^\s"\\]|\\.)+()`),
}

var databaseURL = regexp.MustCompile(databaseScheme)

// sayOnce leaves out the parts of a chain of errors that it has said before: a store
// and the code above it both name the lease.
func sayOnce(text string) string {
	var parts []string
	for part := range strings.SplitSeq(text, ": ") {
		if !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ": ")
}

// errorJSON is err as a node answers it over HTTP.
func errorJSON(err error) map[string]any {
	detail := wire.Detail(err)
	for _, f := range detail.GetFaults() {
		f.Value = hide(f.Value)
	}
	v := rpc.ErrorJSON(detail, say(err))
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
	where := " --addr " + strings.Join(c.addrs, ",")
	if c.store != "" {
		where = " --store …" // it may have a password
	}
	if advice := jobsAdvice(cmd, err, where); advice != "" {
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
			return "The lease does not have this token now. Check the current holder with: raftlease get NAME" + where
		}
		return "Stop any work that depends on this lease. To continue, acquire it again and use the new token."
	case exitUnknown:
		if cmd.Name() == "break" {
			return fmt.Sprintf("The break may have taken effect. Before you retry, check the current holder with: raftlease get NAME%s", where)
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
			return notExecuted + "Check the limits and their usage with: raftlease cluster status" + where
		}
		if errors.Is(err, errNotYet) {
			return "After a restore or a recovery, the cluster resumes automatically when the earlier leases have expired."
		}
		if cmd.Name() == "status" {
			return "The cluster needs a majority of its voters, and takes a moment to elect a leader after they start. " +
				"If this persists, check --addr, start the nodes that are down, and read their logs."
		}
		const majority = "The cluster needs a majority of its voters. Check which are up with: raftlease cluster status"
		if slices.Contains([]string{"health", "top", "why"}, cmd.Name()) { // these only report
			return majority + where
		}
		return notExecuted + majority + where
	}
	if _, free := errors.AsType[freeError](err); free {
		return "The next owner that asks for the lease gets it."
	}
	if errors.Is(err, lease.ErrNotFound) {
		return "List the existing leases with: raftlease ls" + where
	}
	return ""
}
