package jobs

import (
	"cmp"
	"container/heap"
	"context"
	"sync"
)

// gate is a semaphore that admits its waiters in the order of their ranks.
type gate struct {
	mu       sync.Mutex
	free     int
	waiters  waiterHeap
	arrivals uint64
}

type waiter struct {
	rank     int64
	arrival  uint64 // orders the waiters that have the same rank
	index    int    // in the heap; -1 once the waiter has left it
	admitted chan struct{}
}

// waiterHeap is a heap.Interface with the lowest rank on top. Thousands of jobs can wait at once, and in a sorted slice
// each would move all the others.
type waiterHeap []*waiter

func (h waiterHeap) Len() int { return len(h) }

func (h waiterHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].rank, h[j].rank), cmp.Compare(h[i].arrival, h[j].arrival)) < 0
}

func (h waiterHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *waiterHeap) Push(x any) {
	w := x.(*waiter)
	w.index, *h = len(*h), append(*h, w)
}

func (h *waiterHeap) Pop() any {
	last := len(*h) - 1
	w := (*h)[last]
	w.index, (*h)[last], *h = -1, nil, (*h)[:last]
	return w
}

func newGate(size int) *gate { return &gate{free: size} }

// enter waits for a permit, behind the waiters whose rank is not higher. It returns nil if ctx ends or wake receives a
// value first. Otherwise it returns an idempotent function that gives the permit back.
func (g *gate) enter(ctx context.Context, rank int64, wake <-chan struct{}) (leave func()) {
	g.mu.Lock()
	if g.free > 0 {
		g.free--
		g.mu.Unlock()
		return sync.OnceFunc(g.leave)
	}
	g.arrivals++
	w := &waiter{rank: rank, arrival: g.arrivals, admitted: make(chan struct{})}
	heap.Push(&g.waiters, w)
	g.mu.Unlock()
	select {
	case <-w.admitted:
		return sync.OnceFunc(g.leave)
	case <-ctx.Done():
	case <-wake:
	}
	g.mu.Lock()
	i := w.index
	if i >= 0 {
		heap.Remove(&g.waiters, i)
	}
	g.mu.Unlock()
	if i < 0 { // admitted in the meantime
		g.leave()
	}
	return nil
}

// countWaiters returns the number of callers that wait for a permit.
func (g *gate) countWaiters() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.waiters)
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiters) == 0 {
		g.free++
		return
	}
	close(heap.Pop(&g.waiters).(*waiter).admitted)
}
