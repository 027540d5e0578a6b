package scale

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

func TestMain(m *testing.M) { rig.Main(m, runReplica) }

// replica configures one process of the billing service.
type replica struct {
	Tenants    int
	Night      time.Duration // the interval of the schedule
	OutageFile string        // while this file exists, the runs of some tenants fail half-way
}

// report is a line of a replica's output.
type report struct {
	Invoice *rig.Work `json:",omitempty"`
	Usage   *usage    `json:",omitempty"`
}

// firstInvoice returns the number of the first of the two invoices that a tenant gets for a night. It is even, and the
// numbers of consecutive nights have no gap.
func (r replica) firstInvoice(night time.Time) int64 {
	return 2 * (night.Unix() / int64(r.Night.Seconds()))
}

// usage is what a replica uses of the machine and of its node's limits.
type usage struct {
	PeakKiB  int // of anonymous memory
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

// runReplica runs one job for each tenant until SIGTERM. It reports its usage from the moment that it is ready.
func runReplica(signaled context.Context, store lease.CommonStore, r replica) error {
	node := store.(*raftlease.Node)
	memory := process.WatchMemory()
	defer memory.Stop()
	runner := jobs.New(node, jobs.Config{ShutdownTimeout: 20 * time.Second})
	for tenant := range r.Tenants {
		runner.Cron(jobName(tenant), "@every "+r.Night.String(), func(ctx context.Context, run *jobs.Run) error {
			return r.sendInvoices(ctx, run, tenant)
		}, jobs.Options{EveryTime: true, CatchUp: 72 * time.Hour, Restartable: true})
	}
	ended := make(chan error, 1)
	go func() { ended <- runner.Run(context.Background()) }()
	err := node.Ready(signaled)
	for err == nil && signaled.Err() == nil {
		err = reportUsage(node, memory)
		select {
		case <-time.After(time.Second):
		case <-signaled.Done():
		case runErr := <-ended:
			return errors.Join(errors.New("the runner has ended"), runErr, node.Close(), node.Err())
		}
	}
	err = errors.Join(err, node.Close()) // stops the runner, and saves the data if this is the last voter
	<-ended
	return errors.Join(err, reportUsage(node, memory))
}

// sendInvoices has no protection against duplicates but its checkpoint.
func (r replica) sendInvoices(ctx context.Context, run *jobs.Run, tenant int) error {
	send := func(number int64) error {
		return rig.Report(report{Invoice: &rig.Work{Job: run.Name, Item: r.firstInvoice(run.ScheduledAt) + number}})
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

func reportUsage(node *raftlease.Node, memory *process.MemoryWatch) error {
	peak, err := memory.PeakKiB()
	if err != nil {
		return err
	}
	status := node.Status()
	return rig.Report(report{Usage: &usage{peak, status.Limits, status.Warnings}})
}
