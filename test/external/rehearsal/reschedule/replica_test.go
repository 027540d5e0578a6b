package reschedule

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no time zones

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

const (
	rowInterval = 500 * time.Millisecond // each tenant has a row at every multiple of this, so some lie on the ends of periods
	rowDuration = 20 * time.Millisecond  // the time that it takes to handle a row
	exportRows  = 100

	// Every third row commits this long after its creation, so a run that starts on time does not see all earlier rows.
	commitDelay = 1500 * time.Millisecond
	margin      = 2 * time.Second // by which a run moves both bounds of its period back
)

func TestMain(m *testing.M) { rig.Main(m, runReplica) }

// release is a version of the service.
type release struct {
	Tenants    map[string]string // the schedule of each tenant's job
	Export     bool              // it has the job "export"
	ExportStop int               // the row after which that job waits to be interrupted
}

// replica configures one process of the service.
type replica struct {
	release
	OutageFile string // the payment provider is down while this file exists
}

// runReplica runs the jobs of a release until SIGTERM.
func runReplica(ctx context.Context, store lease.CommonStore, r replica) error {
	runner := jobs.New(store, jobs.Config{})
	for name, schedule := range r.Tenants {
		runner.Cron(name, schedule, r.bill, jobs.Options{
			EveryTime: true, CatchUp: time.Hour, Restartable: true, Attempts: 4, Backoff: time.Second, MaxBackoff: 4 * time.Second,
		})
	}
	if r.Export {
		runner.Cron("export", "@every 20s", r.export, jobs.Options{Restartable: true})
	}
	return runner.Run(ctx)
}

// rowAt returns the first row of a period that starts at t.
func rowAt(t time.Time) int64 { return t.Add(-margin+rowInterval-1).UnixNano() / int64(rowInterval) }

func createdAt(row int64) time.Time { return time.Unix(0, row*int64(rowInterval)).UTC() }

// isVisible reports whether a query at the given time finds a row.
func isVisible(row int64, at time.Time) bool {
	return row%3 != 0 || at.Sub(createdAt(row)) >= commitDelay
}

// bill selects rows by the run's period alone. Its checkpoint is a plain offset into them, so a period that changes between
// two attempts would lose or repeat rows. During an outage, the provider fails half-way.
func (r replica) bill(ctx context.Context, run *jobs.Run) error {
	first, end := rowAt(run.PeriodStart), rowAt(run.ScheduledAt)
	billed, _ := strconv.ParseInt(string(run.LastCheckpoint()), 10, 64) // 0 in the first run of a time
	queried := time.Now()
	for row := first + billed; row < end; row++ {
		var err error
		if row >= (first+end)/2 {
			err = r.callProvider(run)
		}
		if err == nil && isVisible(row, queried) {
			err = handleRow(ctx, run, row)
		}
		if err != nil {
			return errors.Join(err, saveProgress(ctx, run, row-first))
		}
	}
	return saveProgress(ctx, run, end-first)
}

// callProvider fails during an outage, and for every third second in a way that ends the attempts.
func (r replica) callProvider(run *jobs.Run) error {
	if _, err := os.Stat(r.OutageFile); err != nil {
		return nil
	}
	if run.ScheduledAt.Unix()%3 == 0 {
		return fmt.Errorf("charge the card: %w", jobs.Permanent(errors.New("the payment provider returned 400")))
	}
	return errors.New("the payment provider returned 503")
}

// export keeps one cursor for all its runs.
func (r replica) export(ctx context.Context, run *jobs.Run) error {
	cursor, _ := strconv.ParseInt(string(run.LastCheckpoint()), 10, 64) // 0 in the first run
	for ; cursor < exportRows; cursor++ {
		if r.ExportStop > 0 && cursor == int64(r.ExportStop) {
			<-ctx.Done()
		}
		if err := handleRow(ctx, run, cursor+1); err != nil {
			return errors.Join(err, saveProgress(ctx, run, cursor))
		}
	}
	return saveProgress(ctx, run, cursor)
}

// handleRow reports a row. It has no protection against duplicates.
func handleRow(ctx context.Context, run *jobs.Run, row int64) error {
	select {
	case <-time.After(rowDuration):
		return rig.Report(rig.Work{Job: run.Name, Item: row})
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// saveProgress saves a checkpoint, even during a shutdown. No replica crashes here, so one at the end of each run is enough.
// With one for each row, a slow machine would never catch up with the schedules.
func saveProgress(ctx context.Context, run *jobs.Run, rows int64) error {
	return run.Checkpoint(context.WithoutCancel(ctx), strconv.AppendInt(nil, rows, 10))
}
