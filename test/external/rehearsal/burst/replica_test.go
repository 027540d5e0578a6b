package burst

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

const (
	cronPrefix = "cron/"
	oncePrefix = cronPrefix + "once/" // of the jobs whose times run at most once

	loneCheckpointAt = 6 * time.Second // after the scheduled time, and so just after a renewal
	consumerPatience = 8 * time.Second // a checkpoint that is starved fails before the trial ends
)

// program describes the jobs of a replica. All other settings are the defaults.
type program struct {
	Due            time.Time
	Jobs           int // daily cron jobs, of which every second has further attempts
	CatchUp        time.Duration
	MaxRuns        int
	Checkpoints    bool // each run saves one
	LoneCheckpoint bool // only the replica's first run does, at loneCheckpointAt
	Loops          int  // that return at once, beside a consumer that saves checkpoints
}

// event is the call of a cron job's function, or the end of a checkpoint if Job is empty.
type event struct {
	Job    string
	Delay  time.Duration // since the scheduled time, or since the checkpoint began
	Failed bool
}

func TestMain(m *testing.M) { rig.Main(m, runReplica) }

func runReplica(ctx context.Context, store lease.CommonStore, p program) error {
	var calls atomic.Int64
	work := func(ctx context.Context, run *jobs.Run) error {
		if err := rig.Report(event{Job: run.Name, Delay: time.Since(run.ScheduledAt)}); err != nil {
			return err
		}
		isFirst := calls.Add(1) == 1
		if p.LoneCheckpoint && isFirst {
			time.Sleep(time.Until(p.Due) + loneCheckpointAt)
		} else if !p.Checkpoints {
			return nil
		}
		return saveCheckpoint(ctx, run)
	}
	schedule := p.Due.UTC().Format("5 4 15") + " * * *"
	runner := jobs.New(store, jobs.Config{MaxRuns: p.MaxRuns})
	for i := range p.Jobs / 2 {
		runner.Cron(fmt.Sprint(oncePrefix, i), schedule, work, jobs.Options{CatchUp: p.CatchUp})
		runner.Cron(fmt.Sprint(cronPrefix, "retried/", i), schedule, work, jobs.Options{CatchUp: p.CatchUp, Attempts: 3})
	}
	for i := range p.Loops {
		runner.Loop(fmt.Sprint("poll/", i), func(context.Context, *jobs.Run) error {
			time.Sleep(time.Until(p.Due))
			return nil
		})
	}
	if p.Loops > 0 {
		runner.Loop("consumer", func(ctx context.Context, run *jobs.Run) error {
			time.Sleep(time.Until(p.Due))
			ctx, cancel := context.WithTimeout(ctx, consumerPatience)
			defer cancel()
			return saveCheckpoint(ctx, run)
		})
	}
	return runner.Run(ctx)
}

// saveCheckpoint reports a failure instead of returning it, so that it counts as only one kind of damage.
func saveCheckpoint(ctx context.Context, run *jobs.Run) error {
	began := time.Now()
	err := run.Checkpoint(ctx, []byte(began.String()))
	return rig.Report(event{Delay: time.Since(began), Failed: err != nil})
}
