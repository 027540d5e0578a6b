package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/jobview"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

func (c *cli) jobsRerunCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rerun NAME [TIME]",
		Short: "Run a past scheduled time again",
		Long: `Requests a run of the cron job NAME for a past time of its schedule, even during
a pause, and does not wait for it. The run gets that scheduled time and its own
attempts. The default is the latest unfinished time. With NAME and TIME, a time
that has succeeded runs again; in all other forms, only unfinished times run.

TIME is in the job's time zone, unless it ends with a zone, as the times in
"raftlease jobs show" do. A time of day alone means its latest occurrence. A day
alone is enough for a job that runs at most once a day.

The command fails if the replicas' version cannot rerun a time. A version that
lists no unfinished times ignores a request with --unfinished, --prefix or
--state, and the job then becomes overdue.`,
		Example: `  raftlease jobs rerun nightly
  raftlease jobs rerun nightly yesterday
  raftlease jobs rerun nightly "2026-12-24 02:30"
  raftlease jobs rerun nightly 2026-12-24T01:30:00Z
  raftlease jobs rerun --prefix invoices/ --unfinished`,
		Args: cobra.MinimumNArgs(1), // TIME may have spaces, and people do not quote it
	}
	cmd.RunE = c.changeJob(func(ctx context.Context, backend store, job jobs.Status) (string, error) {
		at, err := parseTimeArgs(cmd.Flags().Args()[1:], job)
		if err == nil {
			at, err = jobs.Rerun(ctx, backend, job.Name, at)
		}
		return fmt.Sprintf("Requested a rerun of job %q for %s.", job.Name, jobview.FormatTime(at)) + describeStartDelay(job) + describeEarlierSuccess(job, at), err
	})
	return c.addBulkForm(cmd, newUnfinishedChange(cmd, "Requested a rerun of", jobs.RerunUnfinished))
}

// describeEarlierSuccess returns a sentence, with a leading space, if a rerun of at may repeat finished work. A time that
// is not listed as unfinished need not have succeeded: it may have been dismissed or dropped, or be older than the list.
func describeEarlierSuccess(job jobs.Status, at time.Time) string {
	succeeded := func(r jobs.Result) bool { return r.Outcome == jobrecord.Succeeded && r.ScheduledAt.Equal(at) }
	switch {
	case slices.ContainsFunc(job.Recent, succeeded) || job.LastSuccess != nil && succeeded(*job.LastSuccess):
		return " That time had already succeeded, and runs again."
	case !slices.ContainsFunc(job.Unfinished, func(g jobrecord.Range) bool { return g.Spans(at) }):
		return " That time is not listed as unfinished, so it may have succeeded before."
	}
	return ""
}

func (c *cli) jobsDismissCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dismiss NAME [TIME]",
		Short: "Give up an unfinished time",
		Long: `Gives up an unfinished time of the cron job NAME, by default the latest. The
time no longer counts as a problem, and loses its waiting attempts and its own
checkpoint. TIME is as in "raftlease jobs rerun". --unfinished also resets the
count of dropped times.`,
		Example: "  raftlease jobs dismiss nightly yesterday",
		Args:    cobra.MinimumNArgs(1),
	}
	cmd.RunE = c.changeJob(func(ctx context.Context, backend store, job jobs.Status) (string, error) {
		at, err := parseTimeArgs(cmd.Flags().Args()[1:], job)
		if err == nil {
			at, err = jobs.Dismiss(ctx, backend, job.Name, at)
		}
		return fmt.Sprintf("Dismissed the time %s of job %q.", jobview.FormatTime(at), job.Name), err
	})
	return c.addBulkForm(cmd, newUnfinishedChange(cmd, "Dismissed", jobs.DismissUnfinished))
}

// parseTimeArgs parses the words of TIME. It returns the zero time if there are none, or if the job has no schedule.
func parseTimeArgs(words []string, job jobs.Status) (time.Time, error) {
	if len(words) == 0 || job.Kind != jobrecord.KindCron {
		return time.Time{}, nil
	}
	return jobview.ParseTime(strings.Join(words, " "), job, time.Now(), time.Local)
}

// newUnfinishedChange adds --unfinished to cmd, and returns the bulk form of rerun or dismiss. That form has no default
// time, because a repeated command would find another time to be the latest.
func newUnfinishedChange(cmd *cobra.Command, done string, change func(context.Context, jobs.Store, string, time.Time, time.Time) (int, error)) bulkChange {
	all := cmd.Flags().Bool("unfinished", false, "take all unfinished times, in place of TIME")
	timeByJob := map[string]time.Time{} // zero for all times
	prepare := func(selected []jobs.Status, words []string) (note string, err error) {
		if *all == (len(words) > 0) {
			return "", usageError{errors.New("expected either TIME or --unfinished, and no NAME together with --prefix or --state")}
		}
		dropped := 0
		for _, job := range selected {
			if len(job.Unfinished)+job.UnfinishedDropped == 0 {
				continue
			}
			dropped += job.UnfinishedDropped
			timeByJob[job.Name], err = parseTimeArgs(words, job)
			if err != nil {
				return "", usageError{fmt.Errorf("job %q: %w; nothing was changed", job.Name, err)}
			}
		}
		if *all && cmd.Name() == "dismiss" {
			return "", nil
		}
		return describeTimes(" That leaves out %s for which the records had no room.", dropped), nil
	}
	return bulkChange{done: done, countsTimes: true, prepare: prepare, apply: func(ctx context.Context, backend store, job jobs.Status) (int, error) {
		if at, ok := timeByJob[job.Name]; ok {
			return change(ctx, backend, job.Name, at, at)
		}
		return 0, nil
	}}
}
