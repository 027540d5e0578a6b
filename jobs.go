package raftlease

import (
	"context"
	"sync"
	"time"
)

// jobs are those of lease.Run in this process: Close asks them to return and waits.
type jobs struct {
	owner string          // of this run of the process
	drain context.Context // ends when jobs shall return
	end   context.CancelCauseFunc

	mu       sync.Mutex
	running  int
	returned chan struct{} // closed when the last job has returned; nil while nobody waits
}

// Owner returns a default owner name for the embedding service. It consists of the node's ID and a
// suffix that is unique to this call of [Open].
func (n *Node) Owner() string { return n.jobs.owner }

// Hold implements [lease.Drainer]; [lease.Run] calls it for each job. [Node.Close] cancels drain, with
// the reason as its cause, and then waits until release is called, for at most Config.DrainTimeout.
func (n *Node) Hold() (drain context.Context, release func()) {
	j := &n.jobs
	j.mu.Lock()
	defer j.mu.Unlock()
	j.running++
	return j.drain, sync.OnceFunc(func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.running--
		if j.running == 0 && j.returned != nil {
			close(j.returned)
			j.returned = nil
		}
	})
}

// finish asks the jobs to return because of why, and reports whether they did before
// limit or ctx ended.
func (j *jobs) finish(ctx context.Context, limit time.Duration, why error) bool {
	j.mu.Lock()
	j.end(why)
	if j.running == 0 {
		j.mu.Unlock()
		return true
	}
	if j.returned == nil {
		j.returned = make(chan struct{})
	}
	returned := j.returned
	j.mu.Unlock()
	late := time.NewTimer(limit)
	defer late.Stop()
	select {
	case <-returned:
		return true
	case <-late.C:
	case <-ctx.Done():
	}
	return false
}
