package rig

import (
	"maps"
	"slices"
	"sync"
)

// Work is a numbered item that a job has handled, such as a row or an invoice.
type Work struct {
	Job  string
	Item int64
}

// Ledger counts how often each item was handled. The zero value is empty. It is safe for concurrent use.
type Ledger struct {
	mu     sync.Mutex
	counts map[string]map[int64]int // by job and item
}

// Add counts w.
func (l *Ledger) Add(w Work) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts == nil {
		l.counts = map[string]map[int64]int{}
	}
	if l.counts[w.Job] == nil {
		l.counts[w.Job] = map[int64]int{}
	}
	l.counts[w.Job][w.Item]++
}

// Items returns the different items that a job has handled, in ascending order.
func (l *Ledger) Items(job string) []int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.counts[job]))
}

// Missing returns the items from first through last that a job has not handled.
func (l *Ledger) Missing(job string, first, last int64) (items []int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for item := first; item <= last; item++ {
		if l.counts[job][item] == 0 {
			items = append(items, item)
		}
	}
	return items
}

// Repeated returns the work of all jobs that was handled more than once, in no particular order.
func (l *Ledger) Repeated() (repeated []Work) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for job, items := range l.counts {
		for item, n := range items {
			if n > 1 {
				repeated = append(repeated, Work{job, item})
			}
		}
	}
	return repeated
}
