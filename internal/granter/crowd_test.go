package granter

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/state"
	_ "github.com/raftlease/raftlease/test/bubble"
)

// A change of leader brings all waiters at once.
const crowd = 8000

// Those who wait behind a live grant cost no entry and no confirm round, when they
// come and when they leave, and each hand-over is one entry.
func TestGranter_ACrowdOfWaitersCostsTheLogNothing(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		w.lead("n2", 2)
		entries, rounds := w.writes(), len(w.quorum.rounds())
		ctx, leave := context.WithCancel(w.Context())
		defer leave()
		var answers []<-chan reply
		for i := range crowd {
			answers = append(answers, w.asyncCtx(ctx, waitFor("a", fmt.Sprint("w", i), ttl)))
		}
		synctest.Wait()
		if e, r := w.writes()-entries, len(w.quorum.rounds())-rounds; e != 0 || r != 0 {
			t.Errorf("%d waiters took %d entries and %d rounds, want none", crowd, e, r)
		}
		w.done(w.do(releaseOf("a", "x", token)))
		synctest.Wait()
		if e := w.writes() - entries; e != 1 {
			t.Errorf("a release and the next grant took %d entries, want 1", e)
		}
		leave()
		granted := 0
		for _, c := range answers {
			if r := <-c; r.err == nil {
				granted++
			} else {
				w.fails(r, ErrNotLeader)
			}
		}
		if granted != 1 {
			t.Errorf("%d waiters were granted the lease, want 1", granted)
		}
		w.done(w.do(Request{Verb: Break, Name: "a"}))
		if g := w.leader(); len(g.slots) != 0 || len(g.agenda) != 0 {
			t.Errorf("memory: got %d slots and %d on the agenda, want none", len(g.slots), len(g.agenda))
		}
	})
}

// When the name is free, one of a crowd is proposed at a time, and not all.
func TestGranter_ACrowdForAFreeNameIsOneEntry(t *testing.T) {
	bubble(t, func(w *world) {
		before := w.writes()
		ctx, leave := context.WithCancel(w.Context())
		defer leave()
		for i := range crowd {
			w.asyncCtx(ctx, waitFor("a", fmt.Sprint("w", i), time.Minute))
		}
		time.Sleep(time.Second)
		es, _ := w.log.commands(state.KindAcquire)
		if n := w.writes() - before; n != 1 || len(es) != 1 {
			t.Errorf("%d waiters took %d entries with %d acquires, want 1 with 1", crowd, n, len(es))
		}
	})
}

// BenchmarkGranter_Crowd has all of them come, wait and leave.
func BenchmarkGranter_Crowd(b *testing.B) {
	for _, n := range []int{100, crowd} {
		b.Run(fmt.Sprint(n, " waiters"), func(b *testing.B) {
			w := newWorld(b)
			w.lead("n1", 1)
			w.got(w.do(acquireOf("a", "x", time.Hour)))
			g := w.leader()
			parked := func() int {
				g.mu.Lock()
				defer g.mu.Unlock()
				return g.slots["a"].queue.all.Len()
			}
			for b.Loop() {
				ctx, leave := context.WithCancel(b.Context())
				var wg sync.WaitGroup
				for i := range n {
					wg.Go(func() { w.doCtx(ctx, waitFor("a", fmt.Sprint("w", i), time.Minute)) })
				}
				for parked() < n {
					runtime.Gosched()
				}
				leave()
				wg.Wait()
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*n), "µs/waiter")
		})
	}
}

// One who waits through another member costs the leader a kilobyte, and no goroutine.
func TestGranter_AWaiterIsSmall(t *testing.T) {
	w := newWorld(t)
	w.lead("n1", 1)
	w.got(w.do(acquireOf("a", "x", time.Hour)))
	var answers sync.WaitGroup
	size := func() (bytes, goroutines int) {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc + m.StackInuse), runtime.NumGoroutine()
	}
	before, alone := size()
	for i := range crowd {
		answers.Add(1)
		w.leader().Start(async.New(t.Context()), waitFor("a", fmt.Sprint("w", i), ttl), func(_ Answer, err error) {
			defer answers.Done()
			if !errors.Is(err, ErrNotLeader) {
				t.Errorf("got %v, want %v", err, ErrNotLeader)
			}
		})
	}
	after, together := size()
	if each := (after - before) / crowd; each > 2000 || together > alone+10 {
		t.Errorf("a waiter takes %d bytes, and %d take %d goroutines", each, crowd, together-alone)
	} else {
		t.Logf("a waiter takes %d bytes", each)
	}
	w.leader().End()
	answers.Wait()
}
