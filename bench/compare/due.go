package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/bench/load"
)

// scheduler is a system that runs scheduled jobs. Each has one row in the table of scheduled jobs.
type scheduler struct {
	name, title string
	// run starts the replicas with their files in dir, and measures b. It stops the servers that it has started.
	run func(ctx context.Context, dir string, b *burst) (turnResult, error)
}

var schedulers = []scheduler{
	{"raft", "raftlease on Raft", runJobsOnRaft},
	{"postgres", "raftlease on PostgreSQL", runJobsOnPostgres},
	{"river", "River on PostgreSQL", runRiver},
}

func findScheduler(name string) (scheduler, error) {
	i := slices.IndexFunc(schedulers, func(s scheduler) bool { return s.name == name })
	if i < 0 {
		return scheduler{}, fmt.Errorf("unknown scheduler %q, want one of %s", name, schedulerNames)
	}
	return schedulers[i], nil
}

const schedulerNames = "raft,postgres,river"

// burst measures the runs of empty jobs that are all due at the same time. It is safe for concurrent use once schedule
// has returned.
type burst struct {
	jobs     int
	firstRun bool // the jobs have no history
	due      time.Time
	finished chan struct{} // receives a value for each run whose success is stored

	mu     sync.Mutex
	delays []time.Duration // in the order of the starts
	starts []int           // by job
}

// burstResult holds the delays of a burst, from the time at which its jobs were due.
type burstResult struct {
	MedianStart load.Milliseconds `json:"medianStart"`
	LastStart   load.Milliseconds `json:"lastStart"`
	LastOutcome load.Milliseconds `json:"lastOutcome"` // until the success of every run was stored
}

func newBurst(jobs int) *burst {
	return &burst{jobs: jobs, starts: make([]int, jobs), finished: make(chan struct{}, jobs)}
}

// schedule makes the jobs due at the first whole second after the given delay.
func (b *burst) schedule(delay time.Duration) {
	b.due = time.Now().Add(delay + time.Second).Truncate(time.Second).UTC()
}

// recordStart is the function of every job.
func (b *burst) recordStart(job int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.starts[job]++
	b.delays = append(b.delays, time.Since(b.due))
}

// await waits until every job has succeeded, and checks that each started once.
func (b *burst) await(ctx context.Context) (burstResult, error) {
	ctx, cancel := context.WithDeadlineCause(ctx, b.due.Add(stepTimeout), errors.New("timed out"))
	defer cancel()
	finished := 0
	for finished < b.jobs && ctx.Err() == nil {
		select {
		case <-b.finished:
			finished++
		case <-ctx.Done():
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if finished < b.jobs {
		return burstResult{}, fmt.Errorf("%d of %d jobs have started, and %d have succeeded: %w", len(b.delays), b.jobs, finished, context.Cause(ctx))
	}
	if job := slices.IndexFunc(b.starts, func(n int) bool { return n != 1 }); job >= 0 {
		return burstResult{}, fmt.Errorf("job %d started %d times, want once", job, b.starts[job])
	}
	return burstResult{
		MedianStart: load.InMilliseconds(b.delays[b.jobs/2]),
		LastStart:   load.InMilliseconds(b.delays[b.jobs-1]),
		LastOutcome: load.InMilliseconds(time.Since(b.due)),
	}, nil
}
