package jobrules

import (
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// maxVersions is the number of versions of a start-up task that the record remembers.
const maxVersions = 64

// Start makes t the current run, under the grant of the job's lease with the given owner and token. t is the task of this
// change's plan, or an attempt of a loop. One change thus uses up the permission for a run and records the run.
func (c *Change) Start(t jobrecord.Task, owner string, token uint64) {
	r, p := c.Record, c.replica
	if r.Kind != p.Kind { // the outcome and its retry must not go into the record of another kind of job
		c.define(c.ownStart())
	}
	run := &jobrecord.Result{
		ScheduledAt: t.ScheduledAt, Manual: t.Manual, Version: p.Version, Attempt: t.Attempt, Replica: p.Name, Token: token, Started: c.Now,
	}
	if p.Kind != jobrecord.KindLoop {
		c.switchCheckpoint(run)
	}
	carried := slices.Contains(c.removeTasks(isFor(t.ScheduledAt)), t)
	switch {
	case t.Reason == jobrecord.Scheduled && carried:
		c.supersede(t.ScheduledAt)
	case t.Reason == jobrecord.Scheduled:
		c.closeTime(t.ScheduledAt, "")
	case p.Kind == jobrecord.KindStartup:
		version := p.version(r)
		r.Versions = slices.DeleteFunc(r.Versions, func(v jobrecord.Version) bool { return v == version })
		r.Versions = append(r.Versions[max(len(r.Versions)+1-maxVersions, 0):], version)
	case t.Reason == jobrecord.Triggered && len(r.Tasks) >= MaxTasks: // triggers that all fail must not fill the record
		if i := slices.IndexFunc(r.Tasks, func(t jobrecord.Task) bool { return t.Manual && t.Reason == jobrecord.Retried }); i >= 0 {
			c.dropTasks("", isFor(r.Tasks[i].ScheduledAt))
		}
	}
	r.Current, r.Control = run, &jobrecord.Control{Token: token}
	if p.Timeout > 0 {
		r.Control.Deadline = c.Now.Add(p.Timeout)
	}
	if p.URL != "" {
		r.URLs = map[string]string{jobrecord.ReplicaKey(owner): p.URL}
	}
	c.Heartbeat(token)
}

// HeartbeatInterval returns how often the holder of the given attempt must call Heartbeat, or 0 if it need not.
func (p *Replica) HeartbeatInterval(attempt int) time.Duration {
	if p.CatchUp == 0 || attempt >= p.Attempts {
		return 0
	}
	return max(p.CatchUp/4, p.TTL)
}

// Heartbeat notes that the run with the given token is alive. A store does not tell when a lease ended, so without it,
// nothing would show how late the attempt after a crash is. The margin covers the time that replicas need to notice a crash.
func (c *Change) Heartbeat(token uint64) {
	if control := c.Record.CurrentControl(); control != nil && control.Token == token {
		if interval := c.replica.HeartbeatInterval(c.Record.Current.Attempt); interval > 0 {
			control.Expires = c.Now.Add(interval + 2*c.replica.TTL + time.Minute)
		}
	}
}

// IsCurrent reports whether the run with the given token has started and has no outcome.
func (c *Change) IsCurrent(token uint64) bool {
	return c.Record.Current != nil && c.Record.Current.Token == token
}

// End records the outcome of a run, unless it has one. byShutdown means that an orderly shutdown interrupted it.
func (c *Change) End(result jobrecord.Result, byShutdown bool) {
	if c.IsCurrent(result.Token) {
		c.end(result, result.Ended, byShutdown && c.replica.Restartable)
	}
}

// Crash ends the current run, whose grant had ended by the given time.
func (c *Change) Crash(ended time.Time) {
	if control := c.Record.CurrentControl(); control != nil && !control.Expires.IsZero() {
		ended = earlier(ended, control.Expires)
	}
	result := c.Record.Crash()
	result.Ended = c.Now
	c.end(result, ended, false)
}

// end replaces the current run by its outcome, and decides whether its work runs again. The backoff counts from ended.
func (c *Change) end(o jobrecord.Result, ended time.Time, restarts bool) {
	r, p := c.Record, c.replica
	control := r.CurrentControl()
	succeeded, canceled := o.Outcome == jobrecord.Succeeded, control != nil && control.Canceled
	r.Current, r.Control, r.URLs = nil, nil, nil

	again := o.Attempt < p.Attempts
	if i := versionIndex(r, o.Version); i >= 0 {
		v := &r.Versions[i]
		again, v.Succeeded = p.Attempts == 0 || o.Attempt%p.Attempts != 0, succeeded
		if !succeeded && !restarts {
			v.Failures = o.Attempt
		}
		if !succeeded && canceled { // whatever the outcome is, since a run that hangs can only crash
			v.Canceled = o.Token
		}
	}
	next := jobrecord.Task{
		Reason: jobrecord.Retried, ScheduledAt: o.ScheduledAt, Manual: o.Manual, Attempt: o.Attempt + 1, At: ended.Add(p.BackoffAfter(o.Attempt)),
	}
	switch kind := jobrecord.KindOf(o); {
	case kind != r.Kind || kind == jobrecord.KindLoop:
	case succeeded && (p.EveryTime || kind == jobrecord.KindStartup):
		r.Checkpoint = nil
	case succeeded || canceled:
	case restarts:
		if again {
			next.RetryAt = next.At
		}
		next.Reason, next.Attempt, next.At = jobrecord.Restart, o.Attempt, ended
		r.Tasks = append(r.Tasks, next)
	case again:
		r.Tasks = append(r.Tasks, next)
	}
	if !restarts {
		r.Borrowed = 0
	}
	c.add(o)
}

// EndShard records the outcome of a shard's run.
func (c *Change) EndShard(result jobrecord.Result) { c.add(result) }

// Advertise adds the replica's URL to the record of a sharded job, and removes those of the replicas that are not present.
func (c *Change) Advertise(key string, present map[string]bool) {
	urls := map[string]string{}
	maps.Copy(urls, c.Record.URLs)
	maps.DeleteFunc(urls, func(other, _ string) bool { return !present[other] })
	urls[key], c.Record.URLs = c.replica.URL, urls
}
