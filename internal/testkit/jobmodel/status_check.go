package jobmodel

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// needsAttention reports whether a job's status raises an alert. It lists the harmless states, so that a new state
// counts as an alert.
func needsAttention(s jobs.Status) bool {
	harmless := []string{jobs.StateIdle, jobs.StateRunning, jobs.StateDone}
	return !slices.Contains(harmless, s.State) || len(s.Problems) > 0 || (!s.Next.IsZero() && time.Since(s.Next) > time.Minute)
}

// isRecoveringFromCrashes reports whether a loop needs attention only because it has crashed twice, and has not run for twice
// the time between those crashes yet.
func isRecoveringFromCrashes(s jobs.Status) bool {
	crashes := slices.DeleteFunc(slices.Clone(s.Recent), func(o jobs.Result) bool {
		return o.Outcome != jobs.OutcomeCrashed || !o.ScheduledAt.IsZero()
	})
	if s.Kind != jobs.KindLoop || s.State != jobs.StateRunning || !slices.Equal(s.Problems, []string{jobs.StateFailed}) || len(crashes) < 2 {
		return false
	}
	return time.Since(s.Current.Started) <= 2*crashes[0].Ended.Sub(crashes[1].Ended)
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

// checkSettled checks that every record describes the current release, and that no job needs attention.
func (w *world) checkSettled() {
	want := map[string]definition{
		"migrate": {kind: jobs.KindStartup},
		jobName:   {kind: jobs.KindCron, schedule: w.current.expression},
		"mail":    {kind: jobs.KindShards, shards: w.current.shards},
		"sync":    {kind: jobs.KindCron, schedule: "* * * * *"},
	}
	if w.current.syncIsLoop {
		want["sync"] = definition{kind: jobs.KindLoop}
	}
	got := map[string]definition{}
	for _, s := range listJobs(w.t, w.store, "") {
		got[s.Name] = definitionOf(s)
		isTroubled := needsAttention(s) && !w.wrongClocks && !isRecoveringFromCrashes(s)
		if isTroubled || (s.Name == "migrate" && s.State != jobs.StateDone) || s.ShardsHeld != s.Shards {
			w.t.Errorf("at %v, %s is %s: %+v", time.Now(), s.Name, s.State, s)
		}
	}
	if !maps.Equal(got, want) {
		w.t.Errorf("the records have the definitions %+v, want %+v", got, want)
	}
}
