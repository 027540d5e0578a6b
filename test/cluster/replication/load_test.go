package replication

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// load is the work of one caller, whose calls follow each other, so that each is a log entry.
type load struct {
	entriesPerSecond int
	valueSize        int // 0: the caller locks and unlocks
}

// loadedCluster is a cluster under steady load, in which n1 also runs a job.
type loadedCluster struct {
	*testCluster
	caller  atomic.Int32 // the node that gets the load
	jobLost atomic.Bool
	stopJob context.CancelFunc
}

func (c *testCluster) startLoad(l load) *loadedCluster {
	job, stopJob := context.WithCancel(c.ctx)
	loaded := &loadedCluster{testCluster: c, stopJob: stopJob}
	c.running.Go(func() {
		_ = lease.Run(job, c.node(1), quietJob("job"), func(held context.Context, _ lease.Grant) error {
			<-held.Done()
			loaded.jobLost.CompareAndSwap(false, job.Err() == nil)
			return nil
		})
	})
	c.running.Go(func() { loaded.call(l) })
	return loaded
}

func quietJob(name string) lease.Job {
	return lease.Job{Name: name, Logger: slog.New(slog.DiscardHandler)}
}

func (c *loadedCluster) call(l load) {
	tick := time.NewTicker(time.Second / time.Duration(l.entriesPerSecond))
	defer tick.Stop()
	var g lease.Grant
	for held := false; c.ctx.Err() == nil; <-tick.C {
		var err error
		switch node := c.node(int(c.caller.Load())); {
		case !held:
			g, err = node.Acquire(c.ctx, "load", "caller", time.Hour)
			held = err == nil
		case l.valueSize > 0:
			held = node.Put(c.ctx, g, make([]byte, l.valueSize)) == nil
		default:
			held, _ = false, node.Release(c.ctx, g)
		}
	}
}

// entriesBehind returns how many committed entries the last node has yet to apply.
func (c *loadedCluster) entriesBehind() uint64 {
	applied := c.node(c.last).Status().AppliedIndex
	return c.node(0).Status().CommitIndex - applied
}
