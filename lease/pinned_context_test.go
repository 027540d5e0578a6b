package lease_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// frameworkContext delegates to a context that a handler can replace, as that of gin does.
type frameworkContext struct {
	context.Context
	request atomic.Pointer[context.Context]
}

func (c *frameworkContext) Done() <-chan struct{} { return (*c.request.Load()).Done() }
func (c *frameworkContext) Err() error            { return (*c.request.Load()).Err() }

// The job follows the request under which it started, whether the replacement has ended or never does.
func TestRun_ParentReplacesItsDoneChannel(t *testing.T) {
	ended, cancel := context.WithCancel(bg)
	cancel()
	for _, replacement := range []context.Context{ended, bg} {
		for _, delay := range []time.Duration{0, time.Second} {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				began, parent := time.Now(), &frameworkContext{Context: bg}
				request, cancel := context.WithTimeout(bg, time.Minute)
				defer cancel()
				parent.request.Store(&request)
				err := lease.Run(parent, s, lease.Job{Name: "x"}, func(ctx context.Context, _ lease.Grant) error {
					time.Sleep(delay)
					parent.request.Store(&replacement)
					if err := ctx.Err(); err != nil {
						return err
					}
					<-ctx.Done()
					return nil
				})
				if err != nil || time.Since(began) != time.Minute {
					t.Errorf("%v after %v, want nil at the end of the request", err, time.Since(began))
				}
				assertFree(t, s, "x")
			})
		}
	}
}
