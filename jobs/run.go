package jobs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

// Run describes one call of a job's function. Its methods are safe for concurrent use.
//
// The function must return promptly when its context ends: at shutdown, after [Options.Timeout], when
// a loop is paused, and for the reasons that [lease.Run] lists. Whatever it returns then, the run
// has not succeeded. A panic in a goroutine that the function starts is not recovered.
type Run struct {
	Grant       lease.Grant // the job's lease, with the fencing token; it tracks the renewals
	ScheduledAt time.Time   // in a cron job, the scheduled time in the job's zone, or the time of the Trigger
	Manual      bool        // the run was requested with Trigger
	Attempt     int         // 1, plus the preceding attempts that did not succeed
	Shard       int         // from 0, in a job registered with Shards

	saveCheckpoint func(context.Context, []byte) error
	mu             sync.Mutex
	checkpoint     []byte
}

// Checkpoint stores the job's progress for later runs on any replica. It returns [lease.ErrLost] if the
// run has lost its lease, so a former holder never overwrites its successor's checkpoint. It is safe to
// retry. To save progress after the run's context has ended, pass a context that has not.
//
// Each shard, and each version of a start-up task, has its own checkpoint. That of a cron job carries
// over to the next scheduled time. Empty data deletes it. The size limit is 32 KiB, or 64 KiB for loops
// and shards.
func (r *Run) Checkpoint(ctx context.Context, data []byte) error {
	err := r.Grant.Check()
	if err == nil {
		err = r.saveCheckpoint(ctx, data)
	}
	if err != nil {
		return fmt.Errorf("save checkpoint: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkpoint = bytes.Clone(data)
	return nil
}

// LastCheckpoint returns the data that this or an earlier run saved last. It is empty if there is none.
func (r *Run) LastCheckpoint() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Clone(r.checkpoint)
}

// callFunction calls the job's function, and returns result with the outcome.
func (j *job) callFunction(ctx context.Context, run *Run, result Result) Result {
	ctx, cancel := context.WithCancel(ctx) // also cancels any work that the function leaves running
	defer cancel()
	timeout := fmt.Errorf("timed out after %v: %w", j.options.Timeout, context.DeadlineExceeded)
	if j.options.Timeout > 0 {
		ctx, cancel = context.WithTimeoutCause(ctx, j.options.Timeout, timeout)
		defer cancel()
	}
	var err error
	var panicked bool
	if run.Grant.Check() == nil && ctx.Err() == nil {
		panicked, err = j.callRecovering(ctx, run)
	}
	lost := run.Grant.Check() // cancels ctx if the deadline has passed unnoticed
	switch cause := context.Cause(ctx); {
	case panicked:
		result.Outcome, result.Error = jobrecord.Failed, err.Error()
	case cause == timeout:
		result.Outcome, result.Error = jobrecord.Failed, cause.Error()
	case cause != nil:
		result.Outcome, result.Error = jobrecord.Interrupted, cause.Error()
	case lost != nil:
		result.Outcome, result.Error = jobrecord.Interrupted, lost.Error()
	case err != nil:
		result.Outcome, result.Error = jobrecord.Failed, fmt.Sprint(err) // Sprint survives a nil pointer in err
	default:
		result.Outcome = jobrecord.Succeeded
	}
	result.Ended = jobrecord.Now(ctx)
	return result
}

// callRecovering calls the job's function, and turns a panic into an error. The function runs on its own goroutine, so
// that a call of runtime.Goexit is also reported as an error instead of ending the job.
func (j *job) callRecovering(ctx context.Context, run *Run) (panicked bool, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if value := recover(); value != nil {
				err = fmt.Errorf("panic: %v", value)
				j.config.Logger.Error("recovered from a panic", "job", j.name, "error", err, "stack", string(debug.Stack()))
			}
		}()
		panicked, err = true, errors.New("the function called runtime.Goexit")
		err = j.userFunc(ctx, run)
		panicked = false
	}()
	select {
	case <-done:
	case <-ctx.Done():
		late := time.AfterFunc(j.config.TTL, func() {
			j.config.Logger.Error("the function ignores the end of its context", "job", j.name, "error", context.Cause(ctx))
		})
		<-done
		late.Stop()
	}
	return panicked, err
}
