package programs

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// frameworkContext delegates to a context that a handler can replace, as gin's does. Its Done channel thus changes.
type frameworkContext struct {
	current atomic.Pointer[context.Context]
}

func (c *frameworkContext) Done() <-chan struct{}       { return (*c.current.Load()).Done() }
func (c *frameworkContext) Err() error                  { return (*c.current.Load()).Err() }
func (c *frameworkContext) Deadline() (time.Time, bool) { return (*c.current.Load()).Deadline() }
func (c *frameworkContext) Value(any) any               { return nil }

func TestRun_ReturnsUnderAContextThatChanges(t *testing.T) {
	runOn(t, allStores, func(t *testing.T, d deployment) {
		request, end := context.WithTimeout(t.Context(), time.Minute)
		defer end()
		var handler frameworkContext
		handler.current.Store(&request)
		worked := false
		err := lease.Run(&handler, d.stores[0], lease.Job{Name: jobName}, func(ctx context.Context, _ lease.Grant) error {
			time.Sleep(holdTime) // lets Run start to wait for the first channel
			step, cancel := context.WithCancel(request)
			handler.current.Store(&step)
			cancel()
			worked = true
			return ctx.Err()
		})
		if !worked || request.Err() != nil || (err != nil && !errors.Is(err, context.Canceled)) {
			t.Fatalf("worked %v, error %v, error of the request %v; want Run to return during the request", worked, err, request.Err())
		}
		_, err = d.stores[1].Acquire(request, jobName, "next", time.Minute)
		must(t, err)
	})
}
