package jobs

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// maxVersions is the number of versions of a start-up task that the record remembers.
const maxVersions = 64

// runStartup runs a start-up task until it has succeeded. It then follows the record until ctx ends, because this replica
// may outlive a later version that fails. initial is the record as the replica found it.
func (j *job) runStartup(ctx context.Context, initial *jobrecord.Record) {
	planner := &startupPlanner{job: j}
	if initial.LastFailure != nil {
		planner.earlierFailure = initial.LastFailure.Token
	}
	// A replica that starts after all attempts were used up gets the same number of attempts again. Otherwise the
	// service could never start again with this version.
	planner.maxFailures = j.options.Attempts
	if i := j.versionIndex(initial); i >= 0 && j.options.Attempts > 0 {
		planner.maxFailures *= initial.Versions[i].Failures/j.options.Attempts + 1
	}
	j.runPlanned(ctx, planner.plan)
	if ctx.Err() != nil {
		return
	}
	close(j.succeeded)
	for ctx.Err() == nil {
		if _, err := j.loadRecord(ctx); err != nil {
			return
		}
		for j.idle(ctx, maxIdleTime) {
		}
	}
}

// hasSucceeded reports whether this replica has seen its start-up task succeed.
func (j *job) hasSucceeded() bool {
	select {
	case <-j.succeeded:
		return true
	default:
		return false
	}
}

// startupPlanner decides what a start-up task does next.
type startupPlanner struct {
	*job
	maxFailures    int    // the number of failures at which this replica gives up; 0 for never
	earlierFailure uint64 // the token of the last failure before this replica started
	turns          turns
}

func (s *startupPlanner) plan(p *plan) {
	r := p.record
	i := s.versionIndex(r)
	version := jobrecord.Version{Version: s.version}
	if i >= 0 {
		version = r.Versions[i]
	}
	failedLast := r.LastFailure != nil && r.LastFailure.Version == s.version
	canceled := failedLast && r.LastFailure.Outcome == jobrecord.Canceled && r.LastFailure.Token != s.earlierFailure
	due := true
	if requests := r.Requests(); failedLast && len(requests) > 0 {
		due, _ = s.turns.checkDue(s.job, p, requests[0])
	}
	switch {
	case version.Succeeded:
		p.jobFinished = true
	case canceled || s.maxFailures > 0 && version.Failures >= s.maxFailures:
		p.jobFinished = true
		p.err = fmt.Errorf("start-up task %q, version %q: attempt %d did not succeed", s.name, s.version, version.Failures)
		if failedLast {
			p.err = fmt.Errorf("%w: %s", p.err, r.LastFailure.Error)
		}
	case r.Pause.Active(p.now):
		p.wakeAt(r.Pause.Until)
	case due:
		p.run = &Result{Version: s.version, Attempt: version.Failures + 1}
		if i < 0 || i != len(r.Versions)-1 {
			r.Checkpoint = nil // the checkpoint belongs to a different version, which ran last
		}
		if i >= 0 {
			r.Versions = slices.Delete(r.Versions, i, i+1)
		}
		r.Versions = append(r.Versions[max(len(r.Versions)+1-maxVersions, 0):], version)
	}
}

func (j *job) versionIndex(r *jobrecord.Record) int {
	return slices.IndexFunc(r.Versions, func(v jobrecord.Version) bool { return v.Version == j.version })
}

// startupSucceeded reports whether j is a start-up task whose version has succeeded.
func (j *job) startupSucceeded(r *jobrecord.Record) bool {
	i := j.versionIndex(r)
	return i >= 0 && r.Versions[i].Succeeded
}
