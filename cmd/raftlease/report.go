package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
)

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
