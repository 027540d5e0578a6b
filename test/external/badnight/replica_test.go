package badnight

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

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/process"
)

const (
	replicaVariable = "TEST_BADNIGHT_REPLICA"
	tenants         = 1000
	invoicesPerTime = 2
)

func TestMain(m *testing.M) {
	process.RunIfChild(replicaVariable, runReplica)
	os.Exit(m.Run())
}

// replica configures one process of the billing service.
type replica struct {
	DSN          string // of the SQL store; empty for an embedded cluster
	Dir, Listen  string
	Founders     []string
	Schedule     string
	ProviderDown bool // every run fails half-way
}

// invoice is a line of a replica's output.
type invoice struct {
	Job         string
	ScheduledAt int64 // in Unix seconds
	Number      int
}

// runReplica runs one job for each tenant until SIGTERM.
func runReplica(r replica) (err error) {
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	var store lease.CommonStore
	if r.DSN != "" {
		store, err = sqlstore.Connect(ctx, "pgx", r.DSN)
	} else {
		store, err = raftlease.Open(raftlease.Config{ID: filepath.Base(r.Dir), Dir: r.Dir, Listen: r.Listen, Cluster: raftlease.Founders(r.Founders...)})
	}
	if err != nil {
		return err
	}
	runner := jobs.New(store, jobs.Config{MaxRuns: 8})
	for i := range tenants {
		runner.Cron(fmt.Sprint("invoices/tenant-", i+1), r.Schedule, r.sendInvoices, jobs.Options{EveryTime: true, CatchUp: 72 * time.Hour})
	}
	return errors.Join(runner.Run(ctx), store.Close())
}

// sendInvoices keeps a plain offset in its checkpoint, and has no other protection against duplicates.
func (r replica) sendInvoices(ctx context.Context, run *jobs.Run) error {
	sent, _ := strconv.Atoi(string(run.LastCheckpoint())) // 0 in the first run of a time
	for n := sent + 1; n <= invoicesPerTime; n++ {
		if r.ProviderDown && n > invoicesPerTime/2 {
			return errors.New("the payment provider returned 503")
		}
		if err := json.NewEncoder(os.Stdout).Encode(invoice{run.Name, run.ScheduledAt.Unix(), n}); err != nil {
			return err
		}
		if err := run.Checkpoint(ctx, []byte(strconv.Itoa(n))); err != nil {
			return err
		}
	}
	return nil
}
