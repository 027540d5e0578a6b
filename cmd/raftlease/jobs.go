package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/jobview"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func (c *cli) jobsCommand() *cobra.Command {
	list := c.jobsListCommand()
	var states strings.Builder
	for _, s := range jobview.States {
		fmt.Fprintf(&states, "  %-10s  %s\n", s.Name, s.Meaning)
	}
	cmd := &cobra.Command{
		Use:   "jobs",
		Short: "List, pause, trigger, cancel and rerun jobs",
		Long: `Operates the jobs of the Go package jobs and of "raftlease run" with --cron or
--shards, on a cluster or a SQL store. Without a command, it lists them. A job's
state is the first that applies:

` + states.String() + `
A time is unfinished if it has an outcome other than success, and is not
dismissed. That is the problem "unfinished" in a job with --every-time, once no
attempt is left. A time is owed if the job will still start it by itself, because
of --every-time or a backfill. A missed time that is older than --catch-up is
expired, and becomes unfinished when the job goes on.

--prefix and --state select many jobs. --state also matches the problems
unfinished and conflict. --state owed matches a cron job with an owed time, a
requested run or a further attempt. --timeout then applies to each job. If a
change fails for some jobs, the command reports each and exits with 1. Repeating
it never reruns a time whose latest run has succeeded.

With access rules, list and show need the right to read the job's name, and the
other commands need the right to hold it.`,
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
	cmd.Flags().AddFlagSet(list.Flags())
	cmd.AddCommand(list, c.jobsShowCommand(), c.jobsPauseCommand(), c.jobsResumeCommand(), c.jobsTriggerCommand(),
		c.jobsCancelCommand(), c.jobsRerunCommand(), c.jobsDismissCommand(), c.jobsForgetCommand(), c.jobsServeCommand())
	return cmd
}

func (c *cli) jobsListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [PREFIX]",
		Aliases: []string{"ls"},
		Short:   "List jobs",
		Long: `Lists the jobs whose names begin with PREFIX, sorted by name. On a terminal, the
table leaves out the middle of a long error.`,
		Example: `  raftlease jobs list billing/ --state failed,unfinished,owed
  raftlease jobs list -o json | jq -r '.jobs[] | select(.problems) | .name'`,
		Args: cobra.MaximumNArgs(1),
	}
	var selection jobSelection
	selection.addFlags(cmd)
	cmd.RunE = c.withStore(func(ctx context.Context, backend store, args []string) error {
		if len(args) > 0 && cmd.Flags().Changed("prefix") {
			return usageError{errors.New("PREFIX and --prefix cannot be used together")}
		}
		selection.prefix += optionalArg(args)
		all, withPrefix, err := selection.fetchJobs(ctx, cmd, backend)
		if err != nil {
			return err
		}
		for i := range all {
			all[i].Recent = nil // the recent runs are most of the output, so only "jobs show" prints them
		}
		result := struct {
			Jobs     []jobs.Status     `json:"jobs"`
			Warnings []cluster.Warning `json:"warnings,omitempty"`
		}{all, fetchDataLoss(ctx, backend)}
		err = c.showWrapped(result, func(w io.Writer) {
			if len(all) == 0 && withPrefix > 0 {
				fmt.Fprintln(w, selection.describeNoMatch(withPrefix))
			} else {
				jobview.WriteList(w, all, selection.prefix, terminalColumns(c.out) != math.MaxInt, time.Now())
			}
		})
		c.warnAboutJobs(result.Warnings, all)
		return err
	})
	return cmd
}

func (c *cli) jobsShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "show NAME",
		Aliases: []string{"get"},
		Short:   "Show a job and its recent runs",
		Long: `Shows the state of the job NAME, its next three times, its unfinished and owed
times, and its recent runs, the newest first. It summarizes a long list of
times, which -o json has in full. The times of a cron job are in its time zone,
and those of other jobs are local.

A run covers the period up to its scheduled time. PERIOD FROM is the start of
that period, or "-" if the job's record does not tell it.`,
		Example: "  raftlease jobs show nightly",
		Args:    cobra.ExactArgs(1),
		RunE: c.withStore(func(ctx context.Context, backend store, args []string) error {
			job, err := jobs.Get(ctx, backend, args[0])
			if err != nil {
				return err
			}
			result := struct {
				jobs.Status
				Warnings []cluster.Warning `json:"warnings,omitempty"`
			}{job, fetchDataLoss(ctx, backend)}
			err = c.showWrapped(result, func(w io.Writer) { jobview.WriteJob(w, job, time.Now()) })
			c.warnAboutJobs(result.Warnings, nil)
			return err
		}),
	}
}

// fetchDataLoss returns the cluster's warning that lease data was lost, if it has one. The records of the jobs are then
// new, and look healthy although pauses and checkpoints are gone.
func fetchDataLoss(ctx context.Context, backend store) []cluster.Warning {
	members, ok := backend.(*client.Client)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, _ := members.Status(ctx, "") // the jobs are worth printing without it
	return slices.DeleteFunc(status.Warnings, func(w cluster.Warning) bool { return w.Kind != cluster.WarningDataLost })
}

// warnAboutJobs prints the warnings and the jobs' conflicts on stderr, unless the output is JSON, which contains them.
func (c *cli) warnAboutJobs(warnings []cluster.Warning, all []jobs.Status) {
	if c.output == "json" {
		return
	}
	warn := func(message string) {
		fmt.Fprintln(c.err, strings.Join(text.WrapLine("warning: ", message, "  ", terminalColumns(c.err)), "\n"))
	}
	for _, w := range warnings {
		warn(text.EscapeLine(w.Text))
	}
	for _, job := range all {
		if job.Conflict != "" {
			warn(jobview.DescribeConflict(job))
		}
	}
}

// isJobsCommand reports whether cmd is "raftlease jobs" or one of its commands.
func isJobsCommand(cmd *cobra.Command) bool {
	return cmd.Name() == "jobs" || cmd.HasParent() && cmd.Parent().Name() == "jobs"
}

// lockedRecordAdvice is the advice after jobstore.ErrOtherWriter.
const lockedRecordAdvice = "Another command or a replica has locked the job's record. If that process was killed, " +
	"the lock ends after the job's TTL (15s by default). Then retry the same command."

// jobsAdvice returns the next step after an error of a jobs command, or "" if the general advice fits.
// storeFlag is the flag that selects the store, with a leading space.
func jobsAdvice(cmd *cobra.Command, err error, storeFlag string) string {
	switch code := exitCode(err); {
	case !isJobsCommand(cmd):
	case code == exitUnavailable && errors.Is(err, jobstore.ErrOtherWriter):
		return notExecuted + lockedRecordAdvice
	case code == exitOutcomeUnknown && cmd.Name() == "dismiss":
		return "The time may have been dismissed, and a retry without TIME can dismiss another. Check with: raftlease jobs show NAME" + storeFlag
	case code == exitHeld:
		return "The job is running. Remove it from the service, and retry when it has no holder in: raftlease jobs" + storeFlag
	case code == exitOutcomeUnknown && (cmd.Name() == "trigger" || cmd.Name() == "rerun"):
		return "The run may have been requested, and a retry can cause a second one. Check with: raftlease jobs show NAME" + storeFlag
	case code == exitOutcomeUnknown && cmd.Name() == "cancel":
		return "The run may have been canceled, and a retry can cancel the next one. Check with: raftlease jobs show NAME" + storeFlag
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
