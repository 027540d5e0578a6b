package jobstore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// The record is locked, and the next call lasts until the deadline.
func TestAwaitOtherWriters_BlamesTheLockOnlyIfTheStoreResponds(t *testing.T) {
	for _, c := range []struct {
		timeout time.Duration
		last    error
		locked  bool
	}{{50 * time.Millisecond, lease.ErrUnavailable, true}, {time.Minute, lease.ErrUnavailable, false}, {50 * time.Millisecond, lease.ErrUnknownOutcome, false}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			calls := 0
			err := AwaitOtherWriters(ctx, func() error {
				calls++
				if calls == 1 {
					return ErrOtherWriter
				}
				<-ctx.Done()
				return c.last
			})
			if errors.Is(err, ErrOtherWriter) != c.locked || !errors.Is(err, c.last) {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}
