package renewal

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// resolution is the width of a batch: calls that are due in the same interval share it.
	resolution = time.Millisecond
	// A running batch has stalled if it starts fewer than minProgress functions within stallCheck. Starting a
	// renewal takes a few microseconds.
	stallCheck  = 5 * time.Millisecond
	minProgress = 50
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
	due := (now + d + resolution - 1).Truncate(resolution)
	b := s.batches[due]
	if b == nil {
		b = &batch{}
		s.batches[due] = b
		time.AfterFunc(due-now, func() { s.remove(due).run() })
	}
	b.calls = append(b.calls, f)
}

// remove returns the batch for the time due, and prevents further additions to it.
func (s *Schedule) remove(due time.Duration) *batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.batches[due]
	delete(s.batches, due)
	return b
}

// batch is the functions that are due at one time.
type batch struct {
	calls []func()
	taken atomic.Int64 // how often next was called
}

// next returns the next function that has not been taken, or nil.
func (b *batch) next() func() {
	i := b.taken.Add(1) - 1
	if i >= int64(len(b.calls)) {
		return nil
	}
	return b.calls[i]
}

// run calls the functions in order on one goroutine. If that stalls, each remaining function gets its own.
// Starting a renewal can stall because a link writes a lone request on the goroutine of its caller.
func (b *batch) run() {
	if len(b.calls) == 1 {
		b.calls[0]()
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
	check := time.NewTimer(stallCheck)
	defer check.Stop()
	for before := int64(0); ; check.Reset(stallCheck) {
		select {
		case <-finished:
			return false
		case <-check.C:
		}
		taken := b.taken.Load()
		if taken-before < minProgress {
			return true
		}
		before = taken
	}
}
