package renewal

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// batchInterval is the resolution of a Schedule: functions that are due within the same interval form one batch.
	batchInterval = time.Millisecond
	// A running batch has stalled if it starts fewer than minStartsPerCheck functions within stallCheckInterval.
	// Starting a renewal normally takes a few microseconds.
	stallCheckInterval = 5 * time.Millisecond
	minStartsPerCheck  = 50
)

// Schedule is time.AfterFunc for many short functions: those that are due together share one timer and
// one goroutine. The zero value is ready to use. It is safe for concurrent use.
type Schedule struct {
	mu      sync.Mutex
	epoch   time.Time
	batches map[time.Duration]*batch // by due time since epoch
}

// After calls f once after d, or up to a millisecond later. The call cannot be canceled. f should not
// block; if it does, it delays the other functions of its batch by at most 10 ms.
func (s *Schedule) After(d time.Duration, f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.batches == nil {
		s.epoch, s.batches = time.Now(), map[time.Duration]*batch{}
	}
	now := time.Since(s.epoch)
	due := (now + d + batchInterval - 1).Truncate(batchInterval)
	b := s.batches[due]
	if b == nil {
		b = &batch{}
		s.batches[due] = b
		time.AfterFunc(due-now, func() { s.takeBatch(due).run() })
	}
	b.funcs = append(b.funcs, f)
}

// takeBatch returns the batch for the time due, and prevents further additions to it.
func (s *Schedule) takeBatch(due time.Duration) *batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.batches[due]
	delete(s.batches, due)
	return b
}

// batch holds the functions that are due at the same time.
type batch struct {
	funcs      []func()
	takenCount atomic.Int64 // how often next was called
}

// next returns the next function that has not been taken, or nil.
func (b *batch) next() func() {
	i := b.takenCount.Add(1) - 1
	if i >= int64(len(b.funcs)) {
		return nil
	}
	return b.funcs[i]
}

// run calls the functions in order on one goroutine. If that goroutine stalls, each remaining function gets its own
// goroutine. A stall is possible because a link (a multiplexed connection) writes a single request directly on the
// caller's goroutine.
func (b *batch) run() {
	if len(b.funcs) == 1 {
		b.funcs[0]()
		return
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	finished := make(chan struct{})
	workers.Go(func() {
		defer close(finished)
		for f := b.next(); f != nil; f = b.next() {
			f()
		}
	})
	if b.awaitStall(finished) {
		for f := b.next(); f != nil; f = b.next() {
			workers.Go(f)
		}
	}
}

// awaitStall returns true when the batch has stalled, and false when finished is closed.
func (b *batch) awaitStall(finished <-chan struct{}) bool {
	check := time.NewTimer(stallCheckInterval)
	defer check.Stop()
	for before := int64(0); ; check.Reset(stallCheckInterval) {
		select {
		case <-finished:
			return false
		case <-check.C:
		}
		taken := b.takenCount.Load()
		if taken-before < minStartsPerCheck {
			return true
		}
		before = taken
	}
}
