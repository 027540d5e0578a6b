package bulkrepair

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

const (
	invoicesPerTime = 2
)

func TestMain(m *testing.M) { rig.Main(m, runReplica) }

// replica configures one process of the billing service.
type replica struct {
	Tenants      int
	Schedule     string
	ProviderDown bool // every run fails half-way
}

func jobName(tenant int) string { return fmt.Sprint("invoices/tenant-", tenant+1) }

// runReplica runs one job for each tenant until SIGTERM.
func runReplica(ctx context.Context, store lease.CommonStore, r replica) error {
	runner := jobs.New(store, jobs.Config{MaxRuns: 8})
	for i := range r.Tenants {
		runner.Cron(jobName(i), r.Schedule, r.sendInvoices, jobs.Options{EveryTime: true, CatchUp: 72 * time.Hour})
	}
	return runner.Run(ctx)
}

// sendInvoices keeps a plain offset in its checkpoint, and has no other protection against duplicates.
func (r replica) sendInvoices(ctx context.Context, run *jobs.Run) error {
	sent, _ := strconv.Atoi(string(run.LastCheckpoint())) // 0 in the first run of a time
	for n := sent + 1; n <= invoicesPerTime; n++ {
		if r.ProviderDown && n > invoicesPerTime/2 {
			return errors.New("the payment provider returned 503")
		}
		if err := rig.Report(rig.Work{Job: run.Name, Item: run.ScheduledAt.Unix()*invoicesPerTime + int64(n)}); err != nil {
			return err
		}
		if err := run.Checkpoint(ctx, []byte(strconv.Itoa(n))); err != nil {
			return err
		}
	}
	return nil
}
