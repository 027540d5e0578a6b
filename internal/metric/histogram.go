// Package metric counts, for monitoring. No decision rests on it.
package metric

import (
	"math"
	"sort"
	"sync/atomic"
	"time"
)

// Histogram counts values by size. Safe for concurrent use.
type Histogram struct {
	bounds []float64
	counts []atomic.Uint64 // by bound, and one for what is above all
	sum    atomic.Uint64   // bits of a float64
}

// NewHistogram returns a histogram of values up to each of the bounds, which rise.
func NewHistogram(bounds ...float64) *Histogram {
	return &Histogram{bounds: bounds, counts: make([]atomic.Uint64, len(bounds)+1)}
}

// Times returns a histogram of seconds, from half a millisecond to 16 seconds.
func Times() *Histogram {
	var bounds []float64
	for s := 0.0005; s < 20; s *= 2 {
		bounds = append(bounds, s)
	}
	return NewHistogram(bounds...)
}

// Observe counts v.
func (h *Histogram) Observe(v float64) {
	h.counts[sort.SearchFloat64s(h.bounds, v)].Add(1)
	for {
		old := h.sum.Load()
		if h.sum.CompareAndSwap(old, math.Float64bits(math.Float64frombits(old)+v)) {
			return
		}
	}
}

// Since counts the time since began, in seconds.
func (h *Histogram) Since(began time.Time) { h.Observe(time.Since(began).Seconds()) }

// Snapshot returns how many values were at most each bound, how many there were, and
// their sum.
func (h *Histogram) Snapshot() (upTo map[float64]uint64, count uint64, sum float64) {
	upTo = make(map[float64]uint64, len(h.bounds))
	for i := range h.counts {
		count += h.counts[i].Load()
		if i < len(h.bounds) {
			upTo[h.bounds[i]] = count
		}
	}
	return upTo, count, math.Float64frombits(h.sum.Load())
}
