package jobs

import (
	"context"
	"slices"
	"sync"
	"time"
)

// gate is a semaphore that admits its waiters in the order of their times. A nil gate admits every caller.
type gate struct {
	mu      sync.Mutex
	free    int
	waiters []waiter // the earliest first
}

type waiter struct {
	since    time.Time
	admitted chan struct{}
}

func newGate(size int) *gate {
	if size <= 0 {
		return nil
	}
	return &gate{free: size}
}

// enter waits for a permit, behind the waiters whose since is not later. It returns nil if ctx ends or wake receives a
// value first. Otherwise it returns an idempotent function that gives the permit back.
func (g *gate) enter(ctx context.Context, since time.Time, wake <-chan struct{}) (leave func()) {
	if g == nil {
		return func() {}
	}
	g.mu.Lock()
	if g.free > 0 {
		g.free--
		g.mu.Unlock()
		return sync.OnceFunc(g.leave)
	}
	w := waiter{since, make(chan struct{})}
	i, _ := slices.BinarySearchFunc(g.waiters, since, func(w waiter, since time.Time) int {
		if w.since.After(since) {
			return 1
		}
		return -1
	})
	g.waiters = slices.Insert(g.waiters, i, w)
	g.mu.Unlock()
	select {
	case <-w.admitted:
		return sync.OnceFunc(g.leave)
	case <-ctx.Done():
	case <-wake:
	}
	g.mu.Lock()
	i = slices.Index(g.waiters, w)
	if i >= 0 {
		g.waiters = slices.Delete(g.waiters, i, i+1)
	}
	g.mu.Unlock()
	if i < 0 { // admitted in the meantime
		g.leave()
	}
	return nil
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiters) == 0 {
		g.free++
		return
	}
	close(g.waiters[0].admitted)
	g.waiters = g.waiters[1:]
}
