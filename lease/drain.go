package lease

import (
	"context"
	"fmt"
	"time"
)

// Drainer is a Store that lets running jobs stop before it closes.
type Drainer interface {
	// Hold keeps the store open for a job until the job calls release. drain ends
	// when the store is about to close, and its cause says why: the job then has to
	// stop, release its lease and call release. The store waits for that, within
	// bounds. drain has ended from the start if the store is closing or closed.
	Hold() (drain context.Context, release func())
}

// register makes the caller a running job of s, if s wants to know.
func register(s Store) (drain context.Context, release func()) {
	if d, ok := s.(Drainer); ok {
		return d.Hold()
	}
	return context.Background(), func() {}
}

// idle waits for d between two runs of j. It returns early when ctx ends, and with the
// reason when s is about to close.
func (j Job) idle(ctx context.Context, s Store, d time.Duration) error {
	if j.Disabled {
		s = nil
	}
	drain, release := register(s)
	defer release()
	if !sleepUntil(ctx, d, drain.Done()) {
		return nil
	}
	return closing(j.Name, drain)
}

// closing returns the cause of a job's context that ends because the store closes, or
// nil while it does not. It is ErrClosed. The lease is not lost.
func closing(name string, drain context.Context) error {
	if drain.Err() == nil {
		return nil
	}
	return fmt.Errorf("hold lease %q: %w: %w", name, ErrClosed, context.Cause(drain))
}
