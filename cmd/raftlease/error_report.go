package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/database"
	"github.com/raftlease/raftlease/internal/network/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/secure"
)

// reportError prints err and advice about it on stderr. With -o json, it also prints err as JSON on stdout, unless the
// command has already printed a result. The run command is an exception, because its program uses stdout.
func (c *cli) reportError(cmd *cobra.Command, err error) {
	if c.output == "json" && !c.resultPrinted && cmd.Name() != "run" {
		_ = c.show(map[string]any{"error": errorJSON(err)}, nil) // the error also goes to stderr
	}
	fmt.Fprintf(c.err, "raftlease: %s\n", errorText(err))
	if advice := c.adviceFor(cmd, err); advice != "" {
		fmt.Fprintln(c.err, redact(advice))
	}
}

// errorText returns the message of err, without repetitions and secrets.
func errorText(err error) string { return redact(dropRepeatedErrorParts(err.Error())) }

// redact removes secrets and passwords from a message. An error message can contain them if it quotes an argument that
// the user put in the wrong position.
func redact(text string) string { return database.HidePasswords(secure.Hide(text)) }

// dropRepeatedErrorParts removes repeated parts from the message of an error chain. They occur because a store and its
// caller both name the lease.
func dropRepeatedErrorParts(text string) string {
	var parts []string
	for part := range strings.SplitSeq(text, ": ") {
		if !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ": ")
}

// errorJSON returns err in the JSON format of the HTTP API's errors.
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
