package jobrules

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// maxVersions is the number of versions of a start-up task that the record remembers.
const maxVersions = 64

func (c *Change) planStartup() {
	r, p := c.Record, c.replica
	version := p.version(r)
	err := c.startupError(version)
	waiting, waits := c.taskOf(version)
	switch {
	case version.Succeeded:
		c.plan.Finished = true
	case err != nil:
		c.plan.Finished, c.plan.Err = true, err
	case c.isPaused():
		c.wakeIn(r.Pause.Until.Sub(c.Now))
	case waits && c.waitFor(waiting) > 0:
		c.wakeIn(c.waitFor(waiting))
	default:
		c.plan.Task = &jobrecord.Task{Attempt: version.Failures + 1}
	}
}

// taskOf returns the task that waits for the replica's version.
//
// The record has only the task of the version that ran last. If two versions keep failing, each thus replaces the other's task,
// and would make it start at once. So the backoff of the other version follows from its latest failure. That does not apply
// when no task waits, because the last run may have removed the cause of the failures.
func (c *Change) taskOf(version jobrecord.Version) (task jobrecord.Task, waits bool) {
	r, p := c.Record, c.replica
	task, waits = r.TaskFor(time.Time{})
	if !waits || c.ownVersionFailedLast() {
		return task, waits
	}
	last, restarts := p.OwnFailure, false // the history is short, and a full quota empties it
	if i := slices.IndexFunc(r.Recent, func(o jobrecord.Result) bool { return o.Version == version.Version }); i >= 0 {
		last, restarts = r.Recent[i], r.Recent[i].Attempt != version.Failures
	}
	if restarts || last.Token <= p.knownToken { // a replica that has joined since, as in a rollback, must not wait
		return jobrecord.Task{}, false
	}
	return c.attemptAfter(ending{Result: last, at: last.Ended}), true
}

func (c *Change) ownVersionFailedLast() bool {
	return c.Record.LastFailure != nil && c.Record.LastFailure.Version == c.replica.Version
}

// startupError returns why the replica gives up its version, or nil if it does not.
func (c *Change) startupError(version jobrecord.Version) error {
	p, last := c.replica, c.Record.LastFailure
	canceled := version.Canceled > p.knownToken
	usedUp := version.GaveUp > p.knownToken || (p.maxFailures > 0 && version.Failures >= p.maxFailures)
	if !canceled && !usedUp {
		return nil
	}
	err := fmt.Errorf("start-up task %q, version %q: attempt %d did not succeed", p.Job, p.Version, version.Failures)
	switch {
	case canceled && last.Outcome != jobstatus.OutcomeCanceled:
		return fmt.Errorf("%w: an operator canceled the run", err)
	case c.ownVersionFailedLast():
		return fmt.Errorf("%w: %s", err, last.Error)
	}
	return err
}

// startVersion makes the replica's version the latest.
func (c *Change) startVersion() {
	r, version := c.Record, c.replica.version(c.Record)
	r.Versions = slices.DeleteFunc(r.Versions, func(v jobrecord.Version) bool { return v == version })
	r.Versions = append(r.Versions[max(len(r.Versions)+1-maxVersions, 0):], version)
}

// endVersion records the end of a run of a start-up task in its version.
func (c *Change) endVersion(e ending) {
	i := versionIndex(c.Record, e.Version)
	if i < 0 {
		return
	}
	v := &c.Record.Versions[i]
	v.Succeeded = e.Outcome == jobstatus.OutcomeSucceeded
	if v.Succeeded {
		return
	}
	if !e.restarts {
		v.Failures = e.Attempt
	}
	if e.canceled { // whatever the outcome is, since a run that hangs can only crash
		v.Canceled = e.Token
	}
	if e.permanent {
		v.GaveUp = e.Token
	}
}

func versionIndex(r *jobrecord.Record, version string) int {
	return slices.IndexFunc(r.Versions, func(v jobrecord.Version) bool { return v.Version == version })
}

func (p *Replica) version(r *jobrecord.Record) jobrecord.Version {
	if i := versionIndex(r, p.Version); i >= 0 {
		return r.Versions[i]
	}
	return jobrecord.Version{Version: p.Version}
}

// HasSucceeded reports whether the job is a start-up task whose version has succeeded.
func (p *Replica) HasSucceeded(r *jobrecord.Record) bool { return p.version(r).Succeeded }
