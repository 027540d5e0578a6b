package main

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

func TestNextRun(t *testing.T) {
	now := time.Date(2026, 12, 24, 3, 0, 0, 0, time.UTC)
	soon, later := now.Add(10*time.Second), now.Add(359*time.Minute)
	for _, c := range []struct {
		job  jobs.Status
		want string
	}{
		{jobs.Status{}, "-"},
		{jobs.Status{Next: later}, "in 5h59m"},
		{jobs.Status{Next: now.Add(-7 * time.Minute)}, "7m late"},
		{jobs.Status{Next: later, RetryAt: soon}, "in 10s"},
		{jobs.Status{Next: soon, State: jobrecord.StatePaused}, "-"},
		{jobs.Status{Next: soon, State: jobrecord.StatePaused, PausedUntil: later}, "resumes in 5h59m"},
		{jobs.Status{Next: later, State: jobrecord.StatePaused, Triggered: true}, "triggered"},
	} {
		if got := describeNextRun(c.job, now); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.job, got, c.want)
		}
	}
}

func TestWriteJob_EscapesEveryStoredString(t *testing.T) {
	const s = markupError
	run := jobs.Result{Outcome: s, Error: s, Replica: s}
	job := jobs.Status{
		Name: s, Kind: s, Holder: s, URL: s, Schedule: s, Zone: s,
		Current: &run, LastFailure: &jobs.Result{Outcome: s}, Recent: []jobs.Result{{Shard: s}, {Version: s}},
	}
	var out strings.Builder
	writeJob(&out, job, time.Now())
	writeJobList(&out, []jobs.Status{job}, "", time.Now())
	assertPlainText(t, "the output", strings.ReplaceAll(out.String(), "\t", " "))
}

// BenchmarkJobs_List5000 measures "raftlease jobs" with 5,000 jobs that each have a full history.
func BenchmarkJobs_List5000(b *testing.B) {
	now := time.Now().UTC().Truncate(time.Millisecond)
	record := jobrecord.Record{Kind: jobrecord.KindCron, Schedule: "30 2 * * *", Zone: "UTC", Next: now.Add(time.Hour)}
	for range jobrecord.MaxRecent {
		record.Add(jobs.Result{Outcome: jobrecord.Succeeded, ScheduledAt: now, Attempt: 1, Replica: "billing-7d9f8b6c5d-x2k4q/1", Token: 1 << 42, Started: now, Ended: now})
	}
	data, err := record.Encode(nil)
	if err != nil {
		b.Fatal(err)
	}
	for name, storeFlags := range map[string][]string{"raft": {"--addr", openSingleNode(b)}, "sqlite": sqliteFlags(b)} {
		backend := openStore(b, storeFlags)
		var writers sync.WaitGroup
		for w := range 10 {
			writers.Go(func() {
				for i := range 500 {
					g, err := backend.Acquire(b.Context(), fmt.Sprintf("job-%d-%d%s", w, i, jobrecord.Suffix), "bench", time.Hour)
					if err == nil {
						err = backend.Put(b.Context(), g, data)
					}
					if err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		writers.Wait()
		for _, format := range []string{"table", "json"} {
			b.Run(name+"/"+format, func(b *testing.B) {
				for b.Loop() {
					if n := strings.Count(runJobsCommand(b, storeFlags, "-o", format).want(b, exitOK).out, "job-"); n != 5000 {
						b.Fatalf("listed %d jobs", n)
					}
				}
			})
		}
	}
}
