package jobrecord

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs/jobstatus"
)

func TestLastError_OmitsOnlyAnInterruptionThatIsOver(t *testing.T) {
	night := timeAtHour(2)
	ended := func(outcome string) *Result { return &Result{Outcome: outcome, Token: 5, ScheduledAt: night} }
	interrupted, earlier, later := ended(jobstatus.OutcomeInterrupted), &Result{Token: 4}, &Result{Token: 6}
	for name, job := range map[string]Status{
		"a failure before a success":    {LastFailure: ended(jobstatus.OutcomeFailed), LastSuccess: later},
		"a crash before a success":      {LastFailure: ended(jobstatus.OutcomeCrashed), LastSuccess: later},
		"no success":                    {LastFailure: interrupted},
		"a restart that waits":          {LastFailure: interrupted, LastSuccess: earlier},
		"a night that was not finished": {LastFailure: interrupted, LastSuccess: later, Unfinished: []Range{{From: night, Through: night}}},
		"a job that has not recovered":  {LastFailure: interrupted, LastSuccess: later, Problems: []string{jobstatus.StateFailed}},
	} {
		if LastError(job) != job.LastFailure {
			t.Errorf("%s: the last error is omitted", name)
		}
	}
	for name, job := range map[string]Status{
		"a finished restart":   {LastFailure: interrupted, LastSuccess: later},
		"another night's loss": {LastFailure: interrupted, LastSuccess: later, Unfinished: []Range{{From: timeAtHour(1), Through: timeAtHour(1)}}},
		"an unrelated problem": {LastFailure: interrupted, LastSuccess: later, Problems: []string{jobstatus.StateOverdue}},
	} {
		if LastError(job) != nil {
			t.Errorf("%s: the interruption is the last error", name)
		}
	}
}

func TestFailedReplica_IsThatOfTheRunBehindTheProblem(t *testing.T) {
	recent := []Result{
		{Outcome: jobstatus.OutcomeCanceled, ScheduledAt: timeAtHour(5), Replica: "canceled"},
		{Outcome: jobstatus.OutcomeInterrupted, ScheduledAt: timeAtHour(4), Replica: "interrupted"},
		{Outcome: jobstatus.OutcomeFailed, ScheduledAt: timeAtHour(3), Replica: "newer"},
		{Outcome: jobstatus.OutcomeCrashed, ScheduledAt: timeAtHour(2), Replica: "older"},
	}
	failed, unfinished := []string{jobstatus.StateFailed}, []string{jobstatus.ProblemUnfinished}
	lost := []Range{{From: timeAtHour(2), Through: timeAtHour(2)}}
	for _, c := range []struct {
		job  Status
		want string
	}{
		{Status{Recent: recent, Unfinished: lost}, ""},
		{Status{Recent: recent, Problems: []string{jobstatus.StateOverdue}}, ""},
		{Status{Recent: recent, Problems: []string{jobstatus.StateRetrying}}, "newer"},
		{Status{Recent: recent, Problems: failed, ProblemAt: timeAtHour(4)}, "interrupted"},
		{Status{Recent: recent, Problems: failed, ProblemAt: timeAtHour(1)}, ""},
		{Status{Recent: recent, Problems: unfinished, Unfinished: lost}, "older"},
		{Status{LastFailure: &recent[2], Problems: failed}, "newer"},
	} {
		if got := FailedReplica(c.job); got != c.want {
			t.Errorf("problems %v at %v: got %q, want %q", c.job.Problems, c.job.ProblemAt, got, c.want)
		}
	}
}

func TestCrash_BlamesTheRestoreOnlyForARunOfTheBackup(t *testing.T) {
	started := timeAtHour(2)
	for restored, want := range map[time.Time]string{
		{}:                        "replica web-1 died",
		started.Add(-time.Second): "replica web-1 died",
		started:                   "replica web-1 died",
		started.Add(time.Second):  "the store was restored",
	} {
		r := Record{Restored: restored, Current: &Result{Replica: "web-1", Started: started}}
		if got := r.Crash().Error; !strings.HasPrefix(got, want) {
			t.Errorf("restored at %v: got %q, want %q", restored, got, want)
		}
	}
}
