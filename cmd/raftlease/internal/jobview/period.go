package jobview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/cronexpr"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

// PeriodStart returns the start of the period that a run for the given time would get. It returns the zero time if this
// process cannot evaluate the schedule.
func PeriodStart(job jobs.Status, at time.Time) time.Time {
	if start, known := job.PeriodStarts[at.UTC()]; known {
		return start
	}
	ranges := append(Between(slices.Concat(job.Unfinished, job.Owed), at, at), jobs.Range{Schedule: job.Schedule, Zone: job.Zone})
	if schedule := cronexpr.OfRange(ranges[0]); jobrecord.IsTimeOf(schedule, at) {
		return jobrecord.PreviousTime(schedule, at)
	}
	return time.Time{}
}

// DescribePeriods says what the runs of each range cover, such as "the period from A to B".
func DescribePeriods(ranges []jobs.Range, job jobs.Status) string {
	var parts []string
	for _, g := range ranges {
		switch start, end := PeriodStart(job, g.From), FormatTime(g.Through, job); {
		case start.IsZero():
			parts = append(parts, "a period that ends at "+end)
		case start.Equal(g.Through):
			parts = append(parts, "an empty period")
		default:
			parts = append(parts, fmt.Sprintf("the period from %s to %s", FormatTime(start, job), end))
		}
	}
	return strings.Join(parts, " and ")
}

// OfFormerSchedules returns the ranges whose times have periods, but not those of the job's present schedule.
func OfFormerSchedules(ranges []jobs.Range, job jobs.Status) []jobs.Range {
	return slices.DeleteFunc(slices.Clone(ranges), func(g jobs.Range) bool {
		isPresent := (g.Schedule == job.Schedule && g.Zone == job.Zone) || g.Schedule == ""
		return (isPresent && len(ScheduledBetween(job, g.From, g.From)) > 0) || PeriodStart(job, g.From).Equal(g.Through)
	})
}

// OverlapsUnfinished reports whether the runs of g cover a part of the period of an unfinished time that g does not have.
func OverlapsUnfinished(g jobs.Range, job jobs.Status) bool {
	start := PeriodStart(job, g.From)
	return !start.IsZero() && start.Before(g.Through) && slices.ContainsFunc(OfFormerSchedules(job.Unfinished, job), func(u jobs.Range) bool {
		isOwnTime := g.Times == 1 && len(Between([]jobs.Range{u}, g.From, g.From)) > 0
		return !isOwnTime && u.Through.After(start) && PeriodStart(job, u.From).Before(g.Through)
	})
}
