package periods

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no time zones

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/process"
)

const (
	replicaVariable = "TEST_PERIODS_REPLICA"

	rowInterval = 500 * time.Millisecond // each tenant has a row at every multiple of this, so some lie on the ends of periods
	rowDuration = 20 * time.Millisecond  // the time that it takes to handle a row
	exportRows  = 100
)

func TestMain(m *testing.M) {
	process.RunIfChild(replicaVariable, runReplica)
	os.Exit(m.Run())
}

// release is a version of the service.
type release struct {
	Tenants    map[string]string // the schedule of each tenant's job
	Export     bool              // it has the job "export"
	ExportStop int               // the row after which that job waits to be interrupted
}

// replica configures one process of the service.
type replica struct {
	release
	DSN         string // of the SQL store; empty for an embedded cluster
	Dir, Listen string
	Founders    []string
	OutageFile  string // the payment provider is down while this file exists
}

// event is a line of a replica's output. One without a job means that the replica has reached its store.
type event struct {
	Job string
	Row int64
}

func report(e event) error { return json.NewEncoder(os.Stdout).Encode(e) }

// runReplica runs the jobs of a release until SIGTERM.
func runReplica(r replica) error {
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	store, err := r.openStore(ctx)
	if err != nil {
		return err
	}
	runner := jobs.New(store, jobs.Config{})
	for name, schedule := range r.Tenants {
		runner.Cron(name, schedule, r.bill, jobs.Options{
			EveryTime: true, CatchUp: time.Hour, Restartable: true, Attempts: 4, Backoff: time.Second, MaxBackoff: 4 * time.Second,
		})
	}
	if r.Export {
		runner.Cron("export", "@every 20s", r.export, jobs.Options{Restartable: true})
	}
	return errors.Join(report(event{}), runner.Run(ctx), store.Close())
}

func (r replica) openStore(ctx context.Context) (lease.CommonStore, error) {
	if r.DSN != "" {
		return sqlstore.Connect(ctx, "pgx", r.DSN)
	}
	node, err := raftlease.Open(raftlease.Config{ID: filepath.Base(r.Dir), Dir: r.Dir, Listen: r.Listen, Cluster: raftlease.Founders(r.Founders...)})
	if err != nil {
		return nil, err
	}
	return node, node.Ready(ctx)
}

// rowAt returns the first row that is not before t.
func rowAt(t time.Time) int64 { return t.Add(rowInterval-1).UnixNano() / int64(rowInterval) }

// bill selects rows by the run's period alone. Its checkpoint is a plain offset into them, so a period that changes between
// two attempts would lose or repeat rows. During an outage, the provider fails half-way.
func (r replica) bill(ctx context.Context, run *jobs.Run) error {
	first, end := rowAt(run.PeriodStart), rowAt(run.ScheduledAt)
	billed, _ := strconv.ParseInt(string(run.LastCheckpoint()), 10, 64) // 0 in the first run of a time
	for row := first + billed; row < end; row++ {
		var err error
		if row >= (first+end)/2 {
			err = r.callProvider(run)
		}
		if err == nil {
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
		return report(event{run.Name, row})
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// saveProgress saves a checkpoint, even during a shutdown. No replica crashes here, so one at the end of each run is enough.
// With one for each row, a slow machine would never catch up with the schedules.
func saveProgress(ctx context.Context, run *jobs.Run, rows int64) error {
	return run.Checkpoint(context.WithoutCancel(ctx), strconv.AppendInt(nil, rows, 10))
}
