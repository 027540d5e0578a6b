package main

import (
	"slices"
	"testing"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// The tests below directory test run the commands that package clitest lists, so these must be the ones that are shipped.
func TestCommands_AreThoseThatTheTestsRun(t *testing.T) {
	shipped := usageLines(cli.New(cli.Streams{}, nil).NewRoot(commands))
	tested := usageLines(cli.New(cli.Streams{}, nil).NewRoot(clitest.Commands))
	if !slices.Equal(shipped, tested) {
		t.Errorf("the program has the commands\n%q\nbut clitest.Commands has\n%q", shipped, tested)
	}
}

// usageLines returns the usage line of cmd and of every command below it.
func usageLines(cmd *cobra.Command) []string {
	lines := []string{cmd.UseLine()}
	for _, sub := range cmd.Commands() {
		lines = append(lines, usageLines(sub)...)
	}
	return lines
}
