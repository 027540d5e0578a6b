package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/database"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

const defaultTimeout = 10 * time.Second

// streams are the standard streams of a command.
type streams struct {
	in       io.Reader
	out, err io.Writer
}

// cli holds the flags and the state of one invocation.
type cli struct {
	streams
	log       io.Writer // stderr for the messages of a long-running command; see text.NewLog
	lookupEnv func(string) (string, bool)

	addrs   []string
	store   string // the URL of a database, or "" for a cluster
	table   string // the table in that database
	timeout time.Duration
	output  string // table or json
	credentials

	envVariableByFlag map[string]string // maps a flag to the environment variable that set it
	argsParsed        bool              // the command line was parsed successfully
	resultPrinted     bool              // a result has been written to stdout
	watchNameWidth    int               // the length of the longest name that watch has printed
}

// run executes a command line and returns the exit code. The command stops when ctx ends.
func run(ctx context.Context, args []string, s streams, env func(string) (string, bool)) int {
	c := &cli{streams: s, log: text.NewLog(s.err), lookupEnv: env, envVariableByFlag: map[string]string{}}
	root := c.rootCommand()
	root.SetArgs(args)
	root.SetIn(s.in)
	root.SetOut(s.out)
	root.SetErr(s.err)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	if !c.argsParsed {
		err = usageError{err}
	}
	if _, ended := err.(exitStatus); !ended { // the program has reported its own error
		c.reportError(cmd, err)
	}
	return exitCode(err)
}

func (c *cli) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "raftlease",
		Short: "Exclusive leases with fencing tokens, from a Raft cluster",
		Long: `raftlease lets replicas agree on which of them runs a job. Its nodes form a Raft cluster
that grants exclusive leases with fencing tokens.

Exit codes: 0 success, 1 other error, 2 invalid command line, 69 unavailable (nothing
was executed), 70 outcome unknown, 74 lease lost, 75 lease held by another owner, 77
permission denied.`,
		Example: `  raftlease demo --once
  raftlease node --dir /var/lib/raftlease --cluster alone
  raftlease run nightly-report -- ./report
  raftlease ls -o json`,
		Args:          cobra.ArbitraryArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       raftlease.BuildVersion(),
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if err := errors.Join(checkExclusiveFlags(cmd, "addr", "store"), normalizeArgs(cmd, args)); err != nil {
				return err
			}
			return c.applyEnvironment(cmd)
		},
		RunE: c.runCommandGroup,
	}
	flags := root.PersistentFlags()
	flags.StringSliceVar(&c.addrs, "addr", []string{"127.0.0.1:7400"}, "addresses of cluster members, as host:port,…")
	flags.StringVar(&c.store, "store", "", "use a SQL table instead of a cluster: "+database.URLFormats)
	flags.StringVar(&c.table, "table", sqlstore.DefaultTable, "name of the table at --store, optionally with its schema")
	flags.DurationVar(&c.timeout, "timeout", defaultTimeout, "how long to retry before the store counts as unavailable")
	flags.StringVarP(&c.output, "output", "o", "table", "output `format`: table or json")
	bindEnvVariables(flags, "addr", "store", "table", "timeout", "output")
	c.credentials.addFlags(flags)
	root.AddCommand(
		c.nodeCommand(), c.acquireCommand(), c.renewCommand(), c.releaseCommand(), c.getCommand(), c.listCommand(),
		c.watchCommand(), c.putCommand(), c.waitersCommand(), c.historyCommand(), c.whyCommand(), c.topCommand(), c.handoverCommand(),
		c.runCommand(), c.clusterCommand(), c.snapshotCommand(), c.demoCommand(), c.demoNodeCommand(), c.sqlCommand(), c.versionCommand(), c.statusCommand(), c.secretCommand(),
		c.authCommand(), c.benchCommand(), c.jobsCommand(),
	)
	root.SetFlagErrorFunc(explainFlagError)
	explainArgErrors(root)
	normalizeFlags(root)
	c.registerCompletions(root)
	c.rejectUnknownTopics(root)
	wrapHelp(root)
	return root
}

// rejectUnknownTopics makes cobra's help and completion commands reject unknown arguments. By default they print the
// help instead, which a user could unknowingly save as a shell completion script.
func (c *cli) rejectUnknownTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "completion":
			cmd.Args, cmd.RunE = cobra.ArbitraryArgs, c.runCommandGroup
		case "help":
			cmd.Run, cmd.RunE = nil, func(_ *cobra.Command, args []string) error {
				about, rest, err := root.Find(args)
				if err == nil && about.HasSubCommands() {
					return c.runCommandGroup(about, rest)
				}
				return errors.Join(err, about.Help())
			}
		}
	}
}

// runCommandGroup is the RunE function of a command that only groups subcommands. It prints the help, or reports an
// unknown subcommand.
func (c *cli) runCommandGroup(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	return usageError{fmt.Errorf("unknown command %q%s\nAvailable commands:%s", args[0], didYouMean(args[0], cmd), commandNames(cmd))}
}

func commandNames(cmd *cobra.Command) string {
	var names string
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			names += " " + sub.Name()
		}
	}
	return names
}

// withSignals is like newRunE, and also cancels the context of f on SIGINT, SIGTERM or SIGHUP.
func (c *cli) withSignals(f func(ctx context.Context, cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return c.newRunE(func(ctx context.Context, cmd *cobra.Command, args []string) error {
		ctx, stop := cancelOnSignal(ctx)
		defer stop()
		return f(ctx, cmd, args)
	})
}

// newRunE wraps f in a cobra RunE function, which validates --output and makes validation errors name flags instead of
// Go fields. An error that cobra returns before it calls that function counts as a usage error.
func (c *cli) newRunE(f func(ctx context.Context, cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c.argsParsed = true
		var faults lease.Faults
		if c.output != "table" && c.output != "json" {
			faults.Add("output", c.output, "table or json")
		}
		err := faults.Err()
		if err == nil {
			err = f(cmd.Context(), cmd, args)
		}
		return c.translateFieldNames(cmd, err)
	}
}
