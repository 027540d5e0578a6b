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

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/testkit/goroutines"
)

// manyWaiters is a number of waiters that arrive at once, as they do after a leader change.
const manyWaiters = 8000

// Waiters behind a live grant cost no log entry and no quorum check when they arrive or leave. Passing the lease to
// one of them costs one entry.
func TestGranter_ManyWaitersCostNoLogEntries(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.elect("n2", 2)
		entries, checks := w.entryCount(), len(w.quorum.checkTimes())
		ctx, leave := context.WithCancel(w.Context())
		defer leave()
		var results []<-chan result
		for i := range manyWaiters {
			results = append(results, w.startCtx(ctx, waitReq("a", fmt.Sprint("w", i), ttl)))
		}
		synctest.Wait()
		if e, r := w.entryCount()-entries, len(w.quorum.checkTimes())-checks; e != 0 || r != 0 {
			t.Errorf("%d waiters took %d entries and %d quorum checks, want none", manyWaiters, e, r)
		}
		w.wantOK(w.do(releaseReq("a", "x", token)))
		synctest.Wait()
		if e := w.entryCount() - entries; e != 1 {
			t.Errorf("a release and the next grant took %d entries, want 1", e)
		}
		leave()
		granted := 0
		for _, c := range results {
			if r := <-c; r.err == nil {
				granted++
			} else {
				w.wantError(r, ErrNotExecuted)
			}
		}
		if granted != 1 {
			t.Errorf("%d waiters were granted the lease, want 1", granted)
		}
		w.wantOK(w.do(Request{Verb: Break, Name: "a"}))
		if g := w.leader(); len(g.leaseStates) != 0 || len(g.expiries) != 0 {
			t.Errorf("memory: got %d lease states and %d scheduled expiries, want none", len(g.leaseStates), len(g.expiries))
		}
	})
}

// If the name is free, only one waiter's acquire is proposed at a time.
func TestGranter_ManyWaitersForAFreeNameCostOneEntry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		before := w.entryCount()
		ctx, leave := context.WithCancel(w.Context())
		defer leave()
		for i := range manyWaiters {
			w.startCtx(ctx, waitReq("a", fmt.Sprint("w", i), time.Minute))
		}
		time.Sleep(time.Second)
		es, _ := w.log.commands(state.KindAcquire)
		if n := w.entryCount() - before; n != 1 || len(es) != 1 {
			t.Errorf("%d waiters took %d entries with %d acquires, want 1 with 1", manyWaiters, n, len(es))
		}
	})
}

// BenchmarkGranter_Crowd measures the cost of many waiters that arrive, wait and leave.
func BenchmarkGranter_Crowd(b *testing.B) {
	for _, n := range []int{100, manyWaiters} {
		b.Run(fmt.Sprint(n, " waiters"), func(b *testing.B) {
			w := newTestCluster(b)
			w.elect("n1", 1)
			w.wantToken(w.do(acquireReq("a", "x", time.Hour)))
			g := w.leader()
			queueLength := func() int {
				g.mu.Lock()
				defer g.mu.Unlock()
				return g.leaseStates["a"].queue.all.Len()
			}
			for b.Loop() {
				ctx, leave := context.WithCancel(b.Context())
				var wg sync.WaitGroup
				for i := range n {
					wg.Go(func() { w.doCtx(ctx, waitReq("a", fmt.Sprint("w", i), time.Minute)) })
				}
				for queueLength() < n {
					runtime.Gosched()
				}
				leave()
				wg.Wait()
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*n), "µs/waiter")
		})
	}
}

// A forwarded waiter costs the leader about a kilobyte, and no goroutine.
func TestGranter_AWaiterIsSmall(t *testing.T) {
	w := newTestCluster(t)
	w.elect("n1", 1)
	w.wantToken(w.do(acquireReq("a", "x", time.Hour)))
	var results sync.WaitGroup
	size := func() (bytes, running int) {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc + m.StackInuse), goroutines.Count()
	}
	before, alone := size()
	for i := range manyWaiters {
		results.Add(1)
		w.leader().Start(async.New(t.Context()), waitReq("a", fmt.Sprint("w", i), ttl), func(_ Response, err error) {
			defer results.Done()
			if !errors.Is(err, ErrNotExecuted) {
				t.Errorf("got %v, want %v", err, ErrNotExecuted)
			}
		})
	}
	after, together := size()
	if each := (after - before) / manyWaiters; each > 2000 || together > alone+10 {
		t.Errorf("a waiter takes %d bytes, and %d take %d goroutines", each, manyWaiters, together-alone)
	} else {
		t.Logf("a waiter takes %d bytes", each)
	}
	w.leader().End()
	results.Wait()
}
