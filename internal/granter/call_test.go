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

// G8: a read keeps its place at the member while its page is made. Else a caller who cancels could have
// any number of pages made at a time.
func TestGranter_ACancelledReadCountsUntilItEnds(t *testing.T) {
	bubble(t, func(w *world) {
		g, answer := w.leader(), make(chan reply, 2)
		c := &call{g: g, done: func(a Answer, err error) { answer <- reply{a, err} }}
		g.mu.Lock()
		c.entry = g.calls.PushBack(c)
		g.read(c, func(Request) (Answer, error) {
			time.Sleep(time.Second)
			return Answer{}, nil
		})
		g.mu.Unlock()
		time.Sleep(2 * trip)
		c.Cancel(context.Canceled)
		w.pending(answer)
		w.done(<-answer)
		w.pending(answer)
	})
}

// Close waits for the answers that follow from an applied entry, which have a goroutine of their own.
func TestGranter_CloseWaitsForAnswers(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		w.pending(w.async(waitFor("a", "y", ttl)))
		delivered := make(chan time.Time, 1)
		w.leader().Start(async.New(w.Context()), Request{Verb: Handover, Name: "a", Owner: "y"}, func(Answer, error) {
			time.Sleep(time.Second) // stands for thousands of other answers
			delivered <- time.Now()
		})
		w.done(w.do(releaseOf("a", "x", token)))
		w.leader().Close()
		if closed := time.Now(); closed.Before(<-delivered) {
			w.Error("Close returned before the answer was delivered")
		}
	})
}
