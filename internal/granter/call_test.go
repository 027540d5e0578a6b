package granter

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/state"
)

// G8: a cancelled call gives its place at the member back at once, so no limit counts what is kept of it
// while voters or disk are slow.
func TestGranter_ForgetsCancelledCalls(t *testing.T) {
	for name, c := range map[string]struct {
		verb  Verb
		after time.Duration
	}{
		"behind a confirm round": {Renew, 0},
		"behind an expiry":       {Renew, 2 * ttl},
		"behind the log":         {Release, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				token := w.got(w.do(acquireOf("a", "x", ttl)))
				slow := make(chan struct{})
				defer close(slow)
				w.quorum.set(func(q *fakeQuorum) { q.hold = slow })
				w.log.set(func(state.Entry) fate { return fate{hold: slow} })
				time.Sleep(c.after)
				var tasks []weak.Pointer[async.Task]
				for range 1000 {
					task := async.New(w.Context())
					w.leader().Start(task, Request{Verb: c.verb, Name: "a", Owner: "x", Token: token, TTL: ttl}, func(Answer, error) {})
					synctest.Wait()
					task.Cancel(context.Canceled)
					tasks = append(tasks, weak.Make(task))
				}
				runtime.GC()
				kept := 0
				for _, task := range tasks {
					if task.Value() != nil {
						kept++
					}
				}
				if backlog := w.leader().Use().Backlog; kept > 50 || backlog != 0 {
					w.Errorf("%d of %d cancelled calls are kept, and %d bytes wait for the log", kept, len(tasks), backlog)
				}
			})
		})
	}
}
