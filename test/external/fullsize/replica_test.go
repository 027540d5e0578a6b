package fullsize

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/process"
)

const replicaVariable = "TEST_FULLSIZE_REPLICA"

func TestMain(m *testing.M) {
	process.RunIfChild(replicaVariable, runReplica)
	os.Exit(m.Run())
}

// replica configures one process of the billing service.
type replica struct {
	DSN, Secret, ID, Dir, Listen string
	Tenants                      int
	Night                        time.Duration // the interval of the schedule
	OutageFile                   string        // while this file exists, the runs of some tenants fail half-way
}

// report is a line of a replica's output.
type report struct {
	Invoice *invoice `json:",omitempty"`
	Usage   *usage   `json:",omitempty"`
}

// invoice is one of the two that a tenant gets for each night.
type invoice struct {
	Tenant      int
	ScheduledAt int64 // in Unix seconds
	Number      int   // 0 or 1
}

// usage is what a replica uses of the machine and of its node's limits.
type usage struct {
	PeakKiB  int // of resident memory
	Limits   []cluster.Limit
	Warnings []cluster.Warning
}

// jobName returns a name with a UUID, which is the same in all replicas and compresses as badly as a random one.
func jobName(tenant int) string {
	id := sha256.Sum256([]byte(strconv.Itoa(tenant)))
	return fmt.Sprintf("invoices/%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:16])
}

// hasBadNights reports whether the outage affects a tenant. That is true of one in five.
func hasBadNights(tenant int) bool { return tenant%5 == 0 }

// runReplica embeds a node without a persistent disk, and runs one job for each tenant until SIGTERM. It reports its
// usage from the moment that it is ready.
func runReplica(r replica) error {
	signaled, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	db, err := sql.Open("pgx", r.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	node, err := raftlease.Open(raftlease.Config{
		ID: r.ID, Dir: r.Dir, Listen: r.Listen, Secret: r.Secret, Ephemeral: true,
		Cluster: sqlstore.Cluster(db, sqlstore.Postgres, "billing"),
	})
	if err != nil {
		return err
	}
	runner := jobs.New(node, jobs.Config{ShutdownTimeout: 20 * time.Second})
	for tenant := range r.Tenants {
		runner.Cron(jobName(tenant), "@every "+r.Night.String(), func(ctx context.Context, run *jobs.Run) error {
			return r.sendInvoices(ctx, run, tenant)
		}, jobs.Options{EveryTime: true, CatchUp: 72 * time.Hour, Restartable: true})
	}
	ended := make(chan error, 1)
	go func() { ended <- runner.Run(context.Background()) }()
	err = node.Ready(signaled)
	for err == nil && signaled.Err() == nil {
		err = reportUsage(node)
		select {
		case <-time.After(time.Second):
		case <-signaled.Done():
		case runErr := <-ended:
			return errors.Join(errors.New("the runner has ended"), runErr, node.Close(), node.Err())
		}
	}
	err = errors.Join(err, node.Close()) // stops the runner, and saves the data if this is the last voter
	<-ended
	return errors.Join(err, reportUsage(node))
}

// sendInvoices has no protection against duplicates but its checkpoint.
func (r replica) sendInvoices(ctx context.Context, run *jobs.Run, tenant int) error {
	send := func(number int) error {
		return json.NewEncoder(os.Stdout).Encode(report{Invoice: &invoice{tenant, run.ScheduledAt.Unix(), number}})
	}
	if len(run.LastCheckpoint()) == 0 {
		if err := send(0); err != nil {
			return err
		}
	}
	if _, err := os.Stat(r.OutageFile); err == nil && hasBadNights(tenant) {
		failure := fmt.Errorf("charge invoice %s: 503 Service Unavailable (request %s)", rand.Text(), rand.Text())
		return errors.Join(failure, run.Checkpoint(ctx, []byte(rand.Text())))
	}
	return send(1)
}

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

func reportUsage(node *raftlease.Node) error {
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return err
	}
	peak, err := strconv.Atoi(string(peakMemory.FindSubmatch(text)[1]))
	if err != nil {
		return err
	}
	status := node.Status()
	return json.NewEncoder(os.Stdout).Encode(report{Usage: &usage{peak, status.Limits, status.Warnings}})
}
