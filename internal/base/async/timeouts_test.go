package async

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

func TestTimeouts_CancelOnTimeUnlessStopped(t *testing.T) {
	random := seed.Rand(t)
	synctest.Test(t, func(t *testing.T) {
		var ts Timeouts
		var all sync.WaitGroup
		for range 2000 {
			time.Sleep(random.Duration(time.Millisecond))
			d := []time.Duration{time.Second, time.Second, time.Second, 2 * time.Second, 1}[random.IntN(5)]
			task, began, stopAfter := New(t.Context()), time.Now(), random.Duration(3*time.Second)
			err := task.Enter(CancelFunc(func(cause error) {
				took := time.Since(began)
				if took > min(d, stopAfter) || took < d-d/earlyExpiryDivisor || !errors.Is(cause, context.DeadlineExceeded) {
					t.Errorf("timeout of %v, stopped after %v: canceled after %v with %v", d, stopAfter, took, cause)
				}
			}))
			if err != nil {
				t.Fatal(err)
			}
			timeout := ts.Start(task, d)
			all.Go(func() {
				time.Sleep(stopAfter)
				timeout.Stop()
				if stopAfter > d && task.Err() == nil {
					t.Errorf("timeout of %v: not canceled after %v", d, stopAfter)
				}
			})
		}
		all.Wait()
		time.Sleep(time.Minute)
	})
}

func TestTimeouts_ABurstSharesATimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ts Timeouts
		first := ts.Start(New(t.Context()), time.Second)
		time.Sleep(time.Millisecond)
		second := ts.Start(New(t.Context()), time.Second)
		if first.group != second.group {
			t.Error("two timers")
		}
		first.Stop()
		second.Stop()

		// The timer is stopped now, so the next task needs a new one.
		task := New(t.Context())
		defer ts.Start(task, time.Second).Stop()
		time.Sleep(time.Second + 1)
		if task.Err() == nil {
			t.Error("the task was not canceled")
		}
	})
}
