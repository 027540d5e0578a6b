package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// staleJobs returns the jobs whose names start with prefix, from a member's local state. It needs no leader.
func staleJobs(ctx context.Context, backend *client.Client, prefix string) ([]jobs.Status, error) {
	leases, _, err := backend.ListStale(ctx, prefix)
	return jobrecord.Statuses(leases, time.Now()), err
}

// fetchJob returns the job with this name, or nil if the lease is no job or the caller may not read its record.
func fetchJob(ctx context.Context, backend *client.Client, name string, leader bool) (*jobs.Status, error) {
	var all []jobs.Status
	var err error
	if leader {
		all = make([]jobs.Status, 1)
		all[0], err = jobs.Get(ctx, backend, name)
	} else {
		all, err = staleJobs(ctx, backend, name)
	}
	switch {
	case errors.Is(err, lease.ErrNotFound), errors.Is(err, lease.ErrDenied), errors.Is(err, lease.ErrInvalid):
		return nil, nil
	case err != nil || len(all) == 0 || all[0].Name != name:
		return nil, err
	}
	return &all[0], nil
}

// explainJob describes the state of a job and its last run, as "raftlease jobs" reports them.
func explainJob(job jobs.Status) string {
	answer := fmt.Sprintf("Job %q is in the state %s: %s.", job.Name, job.State, stateMeaning(job.State))
	if !job.PausedSince.IsZero() {
		until := "it is resumed"
		if !job.PausedUntil.IsZero() {
			until = localTime(job.PausedUntil)
		}
		answer += fmt.Sprintf(" The pause began at %s and lasts until %s.", localTime(job.PausedSince), until)
	}
	if job.Conflict != "" {
		answer += " " + describeConflict(job) + "."
	}
	// The skipped times of a pause would otherwise hide the run that made the operator pause the job.
	for i, r := range job.Recent {
		if i == 0 || r.Outcome != jobrecord.Skipped {
			answer += " " + describeResult(r)
		}
		if r.Outcome != jobrecord.Skipped {
			break
		}
	}
	if job.State == jobrecord.StateUnreadable {
		answer += " " + text.EscapeLine(job.LastFailure.Error) + "."
	}
	return answer
}

func describeResult(r jobs.Result) string {
	sentence := fmt.Sprintf("The time %s was skipped", localTime(cmp.Or(r.Through, r.ScheduledAt)))
	if r.Outcome != jobrecord.Skipped {
		verb := text.EscapeLine(r.Outcome)
		if r.Outcome == jobrecord.Interrupted || r.Outcome == jobrecord.Canceled {
			verb = "was " + verb
		}
		sentence = fmt.Sprintf("The last run, by %s, %s%s", text.EscapeLine(r.Replica), verb, text.TimePhrase("at", r.Ended.Local()))
	}
	if r.Error != "" {
		sentence += ": " + strings.TrimSuffix(text.EscapeLine(r.Error), ".")
	}
	return sentence + "."
}

// applyJobOutcomes gives each grant in history the outcome that a job's record has for it. A release cannot report that
// a run was canceled or crashed, and the runners of earlier versions report no outcome.
func applyJobOutcomes(history []lease.Holding, all []jobs.Status) {
	outcomeByToken := map[uint64]string{}
	for _, job := range all {
		for _, r := range job.Recent { // a loop can have several runs under one grant, and the newest counts
			if r.Outcome != jobrecord.Skipped && r.Shard == "" && (job.Current == nil || job.Current.Token != r.Token) {
				outcomeByToken[r.Token] = cmp.Or(outcomeByToken[r.Token], r.Outcome)
			}
		}
	}
	for i, h := range history {
		if outcome := outcomeByToken[h.Token]; outcome != "" {
			history[i].Outcome = lease.Outcome(outcome)
		}
	}
}
