package jobview

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func TestDescribeNextStep(t *testing.T) {
	at := time.Date(2000, 1, 1, 2, 30, 0, 5e6, time.UTC)
	listed := []jobs.Range{{From: at, Through: at, Times: 1}}
	for want, job := range map[string]jobs.Status{
		"no replica has started it":     {State: jobs.StateOverdue},
		"with --unfinished":             {Problems: []string{jobs.ProblemUnfinished}, UnfinishedDropped: 1},
		"a trigger does not replace it": {ProblemAt: at, Unfinished: listed},
		"if it has not run":             {ProblemAt: at, Unfinished: listed, MayHaveRunBefore: at.Add(time.Hour)},
		"02:30:00.005 UTC; an operator": {ProblemAt: at},
	} {
		job.Kind = jobs.KindCron
		if got := describeNextStep(job); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
	failure := &jobs.Result{Outcome: jobs.OutcomeFailed, Replica: "web-1/7\x1b"}
	const log = `the log of web-1/7\x1b has the run's output`
	for want, job := range map[string]jobs.Status{
		"task succeeds; fix the cause, or roll back; " + log: {Kind: jobs.KindStartup, Problems: []string{jobs.StateRetrying}, RetryAt: at},
		"those replicas, or roll back; " + log:               {Kind: jobs.KindStartup, Problems: []string{jobs.StateFailed}},
		"resume the task, or roll back; " + log:              {Kind: jobs.KindStartup, Problems: []string{jobs.StateRetrying}, RetryAt: at, PausedSince: at},
		"those replicas, or roll back":                       {Kind: jobs.KindStartup, State: jobs.StateCanceled},
		"step: " + log:                                       {Kind: jobs.KindShards, Problems: []string{jobs.StateFailed}},
	} {
		job.LastFailure = failure
		if got := "step: " + describeNextStep(job); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
	}
	if got := describeNextStep(jobs.Status{State: jobs.StateIdle, Unfinished: listed}); got != "" {
		t.Errorf("a job without a problem has the next step %q", got)
	}
}
