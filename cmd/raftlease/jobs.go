package main

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func (c *cli) jobsCommand() *cobra.Command {
	list := c.jobsListCommand()
	cmd := &cobra.Command{
		Use:   "jobs",
		Short: "List, pause, resume and trigger jobs",
		Long: `Operates the jobs of the Go package jobs and of "raftlease run --cron", on a cluster or
a SQL store. Without a command, it lists them. A job's state is the first that applies:

  unreadable  its record is damaged, or from a newer version
  paused      an operator has paused it
  crashed     a run lost its lease, and no replica has taken over
  running     a replica runs it, or all its shards are held
  unheld      a loop or a shard has no holder
  overdue     a run should have started more than a minute ago
  retrying    an attempt did not succeed, and another will follow
  done        the latest version of a start-up task has succeeded
  failed      the last run did not succeed
  idle        it waits for its next run

With access rules, list and show need the right to read the job's name, and the other
commands need the right to hold it.`,
		Example: `  raftlease jobs
  raftlease jobs show nightly
  raftlease jobs pause nightly --for 2h`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return c.runCommandGroup(cmd, args)
			}
			return list.RunE(cmd, nil)
		},
	}
	cmd.AddCommand(list, c.jobsShowCommand(), c.jobsPauseCommand(), c.jobsResumeCommand(), c.jobsTriggerCommand(), c.jobsForgetCommand())
	return cmd
}

func (c *cli) jobsListCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list [PREFIX]",
		Aliases: []string{"ls"},
		Short:   "List jobs",
		Long:    `Lists the jobs whose names begin with PREFIX, sorted by name. The table shortens errors.`,
		Example: `  raftlease jobs list billing/
  raftlease jobs list -o json | jq -r '.jobs[] | select(.state == "failed") | .name'`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withStore(func(ctx context.Context, backend store, args []string) error {
			prefix := optionalArg(args)
			all, err := jobs.List(ctx, backend, prefix)
			if err != nil {
				return err
			}
			for i := range all {
				all[i].Recent = nil // the recent runs are most of the output, so only "jobs show" prints them
			}
			return c.show(map[string]any{"jobs": all}, func(w io.Writer) { writeJobList(w, all, prefix, time.Now()) })
		}),
	}
}

func (c *cli) jobsShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "show NAME",
		Aliases: []string{"get"},
		Short:   "Show a job and its recent runs",
		Long:    `Shows the state of the job NAME and its recent runs, the newest first. Times are local.`,
		Example: "  raftlease jobs show nightly",
		Args:    cobra.ExactArgs(1),
		RunE: c.withStore(func(ctx context.Context, backend store, args []string) error {
			job, err := jobs.Get(ctx, backend, args[0])
			if err != nil {
				return err
			}
			return c.show(job, func(w io.Writer) { writeJob(w, job, time.Now()) })
		}),
	}
}

// isJobsCommand reports whether cmd is "raftlease jobs" or one of its commands.
func isJobsCommand(cmd *cobra.Command) bool {
	return cmd.Name() == "jobs" || cmd.HasParent() && cmd.Parent().Name() == "jobs"
}

// jobsAdvice returns the next step after an error of a jobs command, or "" if the general advice fits.
// storeFlag is the flag that selects the store, with a leading space.
func jobsAdvice(cmd *cobra.Command, err error, storeFlag string) string {
	switch code := exitCode(err); {
	case !isJobsCommand(cmd):
	case code == exitHeld:
		return "The job is running. Remove it from the service, and retry when it has no holder in: raftlease jobs" + storeFlag
	case code == exitOutcomeUnknown && cmd.Name() == "trigger":
		return "The run may have been requested, and a retry can cause a second one. Check with: raftlease jobs show NAME" + storeFlag
	case code == exitLost: // the command lost its internal grant on the job's record, which the operator never sees
		return "The job's record was not changed in time. It is safe to retry the same command."
	case errors.Is(err, lease.ErrNotFound):
		return "List the existing jobs with: raftlease jobs" + storeFlag
	}
	return ""
}

// completeJobNames completes the name of a job.
func completeJobNames(ctx context.Context, backend store, _ []string, prefix string) (names []string) {
	all, _ := jobs.List(ctx, backend, prefix) // an error means no completions
	for _, job := range all {
		names = append(names, job.Name)
	}
	return names
}
