package burst

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/external/rig"
)

const (
	jobCount   = 300
	oncePrefix = "once/" // of the jobs whose times run at most once
)

func TestMain(m *testing.M) { rig.Main(m, runReplica) }

// runReplica runs daily jobs with the default settings, except that every second job has further attempts.
func runReplica(ctx context.Context, store lease.CommonStore, due time.Time) error {
	schedule := due.UTC().Format("5 4 15") + " * * *"
	report := func(_ context.Context, run *jobs.Run) error {
		return rig.Report(rig.Work{Job: run.Name, Item: run.ScheduledAt.Unix()})
	}
	runner := jobs.New(store, jobs.Config{})
	for i := range jobCount / 2 {
		runner.Cron(fmt.Sprint(oncePrefix, i), schedule, report)
		runner.Cron(fmt.Sprint("retried/", i), schedule, report, jobs.Options{Attempts: 3})
	}
	return runner.Run(ctx)
}
