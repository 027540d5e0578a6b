package lease

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// Drainer is implemented by stores that let running jobs stop and release their leases before the
// store closes, as raftlease.Node does.
//
// It is for store authors. The job functions call it automatically.
type Drainer interface {
	// Hold registers a running job. The store delays closing until the job calls release, up to a
	// timeout of the store's choice.
	//
	// drain is canceled when the store starts to close, with the reason as its cause. The job must
	// then stop, release its lease and call release. If the store is already closing or closed,
	// drain is already canceled.
	Hold() (drain context.Context, release func())
}

// registerJob calls Hold if s is a Drainer, so that s waits for the caller before it closes. For any other store, drain
// never ends and release does nothing.
func registerJob(s Store) (drain context.Context, release func()) {
	if d, ok := s.(Drainer); ok {
		return d.Hold()
	}
	return context.Background(), func() {}
}

// waitBetweenRuns waits for d between two runs of j. It returns early with nil if ctx ends, and with ErrClosed if s
// starts to close.
func (j Job) waitBetweenRuns(ctx context.Context, s Store, d time.Duration) error {
	if j.Disabled {
		s = nil
	}
	drain, release := registerJob(s)
	defer release()
	if !wait.SleepOrWake(ctx, d, drain.Done()) {
		return nil
	}
	return drainError(j.Name, drain)
}

// drainError returns nil while the store is open. Once the store starts to close, it returns the error with which to
// cancel a job's context. That error matches ErrClosed and not ErrLost, because the lease is still held.
func drainError(name string, drain context.Context) error {
	if drain.Err() == nil {
		return nil
	}
	return fmt.Errorf("hold lease %q: %w: %w", name, ErrClosed, context.Cause(drain))
}
