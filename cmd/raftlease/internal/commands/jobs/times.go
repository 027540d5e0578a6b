package jobs

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/jobview"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// timeFlags holds the flags with which rerun and dismiss select times in place of TIME.
type timeFlags struct {
	cmd           *cobra.Command
	unfinished    bool
	from, through string
	mayHaveRun    bool // only rerun has this flag
}

func addTimeFlags(cmd *cobra.Command) *timeFlags {
	t := &timeFlags{cmd: cmd}
	cmd.Flags().BoolVar(&t.unfinished, "unfinished", false, "in place of TIME, select all unfinished times, or those between --from and --through")
	cmd.Flags().StringVar(&t.from, "from", "", "first `time` of a range, in place of TIME")
	cmd.Flags().StringVar(&t.through, "through", "", "last `time` of a range, in place of TIME")
	return t
}

func (t *timeFlags) hasBounds() bool { return t.from != "" || t.through != "" }

// check rejects a range together with the words of a TIME. It also rejects an empty bound, because an unset shell variable
// must not open the range.
func (t *timeFlags) check(words []string) error {
	var f lease.Faults
	for _, flag := range []string{"from", "through"} {
		if t.cmd.Flags().Changed(flag) && t.cmd.Flag(flag).Value.String() == "" {
			f.Add(flag, "", `a time, such as "2026-12-24 02:30" or yesterday`)
		}
	}
	if t.hasBounds() && len(words) > 0 {
		return cli.UsageError(errors.New(`--from and --through cannot be used with TIME, and NAME cannot be used with --prefix or --state; ` +
			`quote a time that has a space: --from "2026-12-24 02:30"`))
	}
	return f.Err()
}

// parseBounds returns the range in the zone of job. A job without a schedule gets an open one, which package jobs rejects.
func (t *timeFlags) parseBounds(job jobs.Status) (span timeSpan, err error) {
	if job.Kind == jobs.KindCron {
		span.from, span.through, err = jobview.ParseBounds(t.from, t.through, job, time.Now(), time.Local)
	}
	return span, err
}

// parseTimeArgs parses the words of TIME. It returns the zero time if there are none, or if the job has no schedule.
func parseTimeArgs(words []string, job jobs.Status) (time.Time, error) {
	if len(words) == 0 || job.Kind != jobs.KindCron {
		return time.Time{}, nil
	}
	return jobview.ParseTime(strings.Join(words, " "), job, time.Now(), time.Local)
}

// timeSpan includes both its bounds. A zero bound is open.
type timeSpan struct{ from, through time.Time }

// describe returns a phrase such as "from A through B".
func (s timeSpan) describe(job jobs.Status) string {
	from, through := jobview.FormatTime(s.from, job), jobview.FormatTime(s.through, job)
	switch {
	case s.from.Equal(s.through):
		return "at " + from
	case s.from.IsZero():
		return "through " + through
	case s.through.IsZero():
		return "from " + from
	}
	return "from " + from + " through " + through
}

// selectFrom returns the times of ranges on which a command with this span acts.
func (s timeSpan) selectFrom(ranges []jobs.Range, job jobs.Status) []jobs.Range {
	job.Current = cmp.Or(job.Current, unrecordedCrash(job)) // the record still has that run as its current one
	return jobview.WithoutRunning(jobview.Between(ranges, s.from, s.through), job)
}

// unrecordedCrash returns the run of job that has crashed, if no replica has recorded that yet, and otherwise nil.
func unrecordedCrash(job jobs.Status) *jobs.Result {
	// The state does not tell, because a pause hides the crash. The replica that records a crash sets its end.
	if run := job.LastFailure; run != nil && run.Outcome == jobs.OutcomeCrashed && run.Ended.IsZero() {
		return run
	}
	return nil
}

// hasCrashOf reports whether a command with this span leaves out an unfinished time of job, because its crash is unrecorded.
func (s timeSpan) hasCrashOf(job jobs.Status) bool {
	run := unrecordedCrash(job)
	return run != nil && len(jobview.Between(jobview.Between(job.Unfinished, s.from, s.through), run.ScheduledAt, run.ScheduledAt)) > 0
}

// describeCrashes returns sentences, each with a leading space, about n times that hasCrashOf has found.
func describeCrashes(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" That leaves out %s whose run has crashed, because no replica has recorded the crash yet.", text.Plural(n, "time")) +
		" Start a replica that has the job, and repeat the command."
}

// dismissableTimes returns the times that every dismissal can take together with the further ones, the oldest range first.
func dismissableTimes(job jobs.Status, further ...[]jobs.Range) []jobs.Range {
	ranges := slices.Concat(job.Unfinished, jobview.UnlistedProblem(job), slices.Concat(further...))
	slices.SortStableFunc(ranges, jobrecord.CompareRanges)
	return ranges
}
