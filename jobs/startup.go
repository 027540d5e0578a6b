package jobs

import (
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/internal/jobrecord"
)

// maxVersions is the number of versions of a start-up task that the record remembers.
const maxVersions = 64

// startupPlanner decides what a start-up task does next.
type startupPlanner struct {
	*job
	maxFailures int // the number of failures at which this replica gives up; 0 until the record was read
	retry       retryTimer
}

func (s *startupPlanner) plan(p *plan) {
	r := p.record
	i := s.versionIndex(r)
	version := jobrecord.Version{Version: s.version}
	if i >= 0 {
		version = r.Versions[i]
	}
	if attempts := s.options.Attempts; attempts > 0 && s.maxFailures == 0 {
		// A replica that starts after all attempts were used up gets the same number of attempts again. Otherwise the
		// service could never start again with this version.
		s.maxFailures = (version.Failures/attempts + 1) * attempts
	}
	failedLast := r.LastFailure != nil && r.LastFailure.Version == s.version
	switch {
	case version.Succeeded:
		p.jobFinished = true
	case s.maxFailures > 0 && version.Failures >= s.maxFailures:
		p.jobFinished = true
		p.err = fmt.Errorf("start-up task %q, version %q: attempt %d did not succeed", s.name, s.version, version.Failures)
		if failedLast {
			p.err = fmt.Errorf("%w: %s", p.err, r.LastFailure.Error)
		}
	case r.Pause.Active(p.now):
		p.wakeAt(r.Pause.Until)
	case r.Retry == nil || !failedLast || s.retry.checkDue(s.job, p):
		p.run = &Result{Version: s.version, Attempt: version.Failures + 1}
		if i != len(r.Versions)-1 {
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
