package jobmodel

import (
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

const (
	// moveCost is the most that one start of a run may cost: the step that was lost, the wait for a replica that started
	// later, and a poll of the store.
	moveCost = billingStep + 6*time.Second + 3*time.Second

	// atOnce allows for the store calls that were in flight when something happened.
	atOnce = 100 * time.Millisecond
)

// needsAttention reports whether a job's status raises an alert. It lists the harmless states, so that a new state
// counts as an alert.
func needsAttention(s jobs.Status) bool {
	harmless := []string{jobrecord.StateIdle, jobrecord.StateRunning, jobrecord.StateDone}
	return !slices.Contains(harmless, s.State) || s.Conflict != "" || !s.Next.IsZero() && time.Since(s.Next) > time.Minute
}

// listJobs returns the jobs whose names start with prefix. It repeats a list in which a job needs attention once,
// because a list is not a snapshot on every store, and an alert does not fire for a single sample either.
func listJobs(t *testing.T, store jobs.Store, prefix string) []jobs.Status {
	all, err := jobs.List(t.Context(), store, prefix)
	if err != nil || slices.ContainsFunc(all, needsAttention) {
		time.Sleep(atOnce)
		all, err = jobs.List(t.Context(), store, prefix)
	}
	if err != nil {
		t.Error(err)
	}
	return all
}

// definition is the part of a job's status that comes from its registration.
type definition struct {
	kind, schedule string
	shards         int
}

func definitionOf(s jobs.Status) definition { return definition{s.Kind, s.Schedule, s.Shards} }

// checkSettled waits for five minutes. It then checks that every record describes the current release, and that no job
// needs attention.
func (d *deployment) checkSettled() {
	time.Sleep(settleTime)
	d.note("the records are checked")
	want := map[string]definition{
		"migrate": {kind: jobrecord.KindStartup},
		"billing": {kind: jobrecord.KindCron, schedule: "@every " + billingPeriod.String()},
		"report":  {kind: jobrecord.KindCron, schedule: d.current.reportSchedule},
		"mail":    {kind: jobrecord.KindShards, shards: d.current.shards},
		"sync":    {kind: jobrecord.KindCron, schedule: "* * * * *"},
	}
	if d.current.syncIsLoop {
		want["sync"] = definition{kind: jobrecord.KindLoop}
	}
	all := listJobs(d.t, d.store, "")
	if len(all) != len(want) {
		d.t.Errorf("%d jobs are listed, want %d", len(all), len(want))
	}
	for _, s := range all {
		if got := definitionOf(s); got != want[s.Name] {
			d.t.Errorf("at %v, the record of %s has the definition %+v, want %+v", time.Now(), s.Name, got, want[s.Name])
		}
		if needsAttention(s) || s.Name == "migrate" && s.State != jobrecord.StateDone || s.ShardsHeld != s.Shards {
			d.t.Errorf("at %v, %s is %s, with %d of %d shards: %+v", time.Now(), s.Name, s.State, s.ShardsHeld, s.Shards, s)
		}
		if s.Counts.Crashed > 0 || s.Counts.Failed > 0 && s.Name != "migrate" {
			d.t.Errorf("%s has the counts %+v, although nothing has failed or crashed: %+v", s.Name, s.Counts, s.Recent)
		}
	}
}

// checkMovedAtOnce is called when the context of a loop or a shard has ended. It must not have waited for the shutdown
// timeout.
func (d *deployment) checkMovedAtOnce(p *process) {
	d.withLock(func() {
		if !p.stoppedAt.IsZero() && time.Since(p.stoppedAt) > time.Second {
			d.t.Errorf("%s kept a loop or a shard for %v after it was told to stop", p.name, time.Since(p.stoppedAt))
		}
	})
}

// checkBilling checks the calls of "billing", and its scheduled times before until.
func (d *deployment) checkBilling(until time.Time) {
	var completed, interrupted uint64
	completions := map[int64]int{}
	for i, c := range d.calls {
		stopped := c.process.stoppedAt
		if c.start.After(stopped.Add(atOnce)) {
			d.t.Errorf("%s started a run at %v, after it was told to stop", c.process.name, c.start)
		}
		if i > 0 && d.calls[i-1].end.After(c.start) {
			d.t.Errorf("the run that started at %v overlaps the one before", c.start)
		}
		if c.completed {
			completed++
			completions[c.scheduledAt.Unix()]++
			continue
		}
		interrupted++
		if waited := c.end.Sub(stopped); waited < shutdownTimeout || waited > shutdownTimeout+atOnce {
			d.t.Errorf("%s interrupted a run %v after it was told to stop, want %v", c.process.name, waited, shutdownTimeout)
		}
	}
	times, withRoom := 0, 0
	for t := d.firstTime; t.Before(until); t = t.Add(billingPeriod) {
		room := d.hadRoom(t)
		if n := completions[t.Unix()]; n > 1 || n == 0 && room {
			d.t.Errorf("the work for %v was completed %d times, want once", t, n)
		}
		times++
		if room {
			withRoom++
		}
	}
	if 3*withRoom < times || interrupted == 0 {
		d.t.Errorf("%d of %d times had room, and %d runs were interrupted: the test has shown too little", withRoom, times, interrupted)
	}
	s, err := jobs.Get(d.t.Context(), d.store, "billing")
	if err != nil || s.Counts.Succeeded != completed {
		d.t.Errorf("the record has the counts %+v after %d completed runs: %v", s.Counts, completed, err)
	}
	d.t.Logf("%d processes, %d scheduled times, %d with room, %d interruptions", len(d.processes), times, withRoom, interrupted)
}

// hadRoom reports whether the run for t had room to finish before the next scheduled time. That is so if some replica
// was in service, and no earlier run was in progress, for as long as the run's work and its moves take.
func (d *deployment) hadRoom(t time.Time) bool {
	needed := time.Duration(d.billingSteps(t))*billingStep + moveCost
	for _, c := range d.calls {
		if c.scheduledAt.Equal(t) && !c.completed {
			needed += moveCost
		}
	}
	for now := t; now.Before(t.Add(billingPeriod)); now = now.Add(time.Second) {
		inService := slices.ContainsFunc(d.processes, func(p *process) bool {
			return !p.readyAt.IsZero() && !p.readyAt.After(now) && p.stoppedAt.After(now.Add(time.Second))
		})
		busy := slices.ContainsFunc(d.calls, func(c *billingCall) bool { return c.scheduledAt.Before(t) && c.end.After(now) })
		if inService && !busy {
			needed -= time.Second
		}
	}
	return needed <= 0
}
