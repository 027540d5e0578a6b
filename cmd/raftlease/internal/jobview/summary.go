package jobview

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

// WriteSummary writes a table of at most limit jobs, those with a problem and the paused ones first. It returns the
// number of lines that it wrote.
func WriteSummary(w io.Writer, all []jobs.Status, limit int, now time.Time) (lines int) {
	if len(all) == 0 {
		return 0
	}
	sorted := slices.SortedStableFunc(slices.Values(all), jobrecord.CompareUrgency)
	shown := sorted[:min(len(sorted), limit)]
	text.WriteRow(w, "JOB", "STATE", "NEXT RUN", "LAST ERROR")
	for _, job := range shown {
		state := describeListedState(job)
		if job.Conflict != "" {
			state += ", " + jobs.ProblemConflict
		}
		text.WriteRow(w, text.EscapeLine(job.Name), state, describeNextRun(job, now), describeLastError(job, true, now))
	}
	if hidden := sorted[len(shown):]; len(hidden) > 0 {
		troubled := slices.DeleteFunc(slices.Clone(hidden), func(job jobs.Status) bool { return len(job.Problems) == 0 })
		fmt.Fprintf(w, "and %d more, %d with a problem\n", len(hidden), len(troubled))
		lines++
	}
	fmt.Fprintln(w)
	return lines + len(shown) + 2
}
