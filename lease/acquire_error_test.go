package lease_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/errchain"
	"github.com/raftlease/raftlease/lease"
)

func TestRun_ErrorNamesItsOperationOnce(t *testing.T) {
	const wait = 2 * time.Second
	for name, c := range map[string]struct {
		job               lease.Job
		names             []string // for RunAll
		storeSays, prefix string
	}{
		"MaxWait":          {lease.Job{Name: "x", MaxWait: wait}, nil, `acquire lease "x"`, `acquire lease "x": waited 2s`},
		"NoWait":           {lease.Job{Name: "x", NoWait: true}, nil, `acquire lease "x"`, `acquire lease "x"`},
		"a deadline":       {lease.Job{Name: "x"}, nil, `acquire lease "x"`, `acquire lease "x": context deadline exceeded; last error`},
		"quotes in a name": {lease.Job{Name: `x": y`, NoWait: true}, nil, `acquire lease "x\": y"`, `acquire lease "x\": y"`},
		"a permit":         {lease.Job{Name: "x", Slots: 2, MaxWait: wait}, nil, `acquire lease "x/slot/1"`, `acquire lease "x": waited 2s`},
		"RunAll":           {lease.Job{MaxWait: wait}, []string{"x", "y"}, `acquire leases ["x" "y"]`, `acquire leases ["x" "y"]: waited 2s`},
		"another store":    {lease.Job{Name: "x", NoWait: true}, nil, `dial "db"`, `acquire lease "x": dial "db"`},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				storeErr := errchain.In(c.storeSays, lease.ErrUnavailable)
				if name == "another store" {
					storeErr = fmt.Errorf("%s: %w", c.storeSays, lease.ErrUnavailable)
				}
				s.onAcquire = func(context.Context, func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
					return lease.Grant{}, storeErr
				}
				ctx, cancel := context.WithTimeout(bg, 2*wait)
				defer cancel()
				var err error
				if c.names != nil {
					err = lease.RunAll(ctx, s, c.job, c.names, func(context.Context, []lease.Grant) error { return nil })
				} else {
					err = lease.Run(ctx, s, c.job, failIfCalled(t))
				}
				if want := c.prefix + ": lease store unavailable"; fmt.Sprint(err) != want {
					t.Errorf("error %v, want %s", err, want)
				}
				if got, want := errors.Is(err, storeErr), ctx.Err() == nil; got != want {
					t.Errorf("matches the store's error: %v, want %v", got, want)
				}
			})
		})
	}
}

func TestRun_ErrorKeepsTheWaitOfANewCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		want := &lease.StartingError{Kind: lease.StartFirst, Remaining: time.Minute}
		s.onAcquire = func(context.Context, func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			return lease.Grant{}, fmt.Errorf("%w: %w", lease.ErrUnavailable, want)
		}
		for _, job := range []lease.Job{{Name: "x"}, {Name: "x", NoWait: true}, {Name: "x", MaxWait: time.Second}} {
			ctx, cancel := context.WithTimeout(bg, 2*time.Second)
			err := lease.Run(ctx, s, job, failIfCalled(t))
			cancel()
			if got, _ := errors.AsType[*lease.StartingError](err); got != want {
				t.Errorf("%+v: the error %v does not wrap the store's StartingError", job, err)
			}
		}
	})
}
