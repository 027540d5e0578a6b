// Package metric provides the histogram that a node uses for monitoring. No decision depends on it.
package metric

import (
	"math"
	"sort"
	"sync/atomic"
	"time"
)

// Histogram counts values in buckets. It is safe for concurrent use.
type Histogram struct {
	bounds  []float64
	counts  []atomic.Uint64 // one count per bound, and a last count for values above all bounds
	sumBits atomic.Uint64   // the sum of all values, as the bits of a float64
}

// NewHistogram returns a histogram with these upper bounds, which must be in increasing order.
func NewHistogram(bounds ...float64) *Histogram {
	return &Histogram{bounds: bounds, counts: make([]atomic.Uint64, len(bounds)+1)}
}

// NewDurationHistogram returns a histogram of seconds, with bounds from half a millisecond to 16 seconds.
func NewDurationHistogram() *Histogram {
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
		old := h.sumBits.Load()
		if h.sumBits.CompareAndSwap(old, math.Float64bits(math.Float64frombits(old)+v)) {
			return
		}
	}
}

// ObserveSince counts the time since began, in seconds.
func (h *Histogram) ObserveSince(began time.Time) { h.Observe(time.Since(began).Seconds()) }

// Snapshot returns the cumulative count for each bound, the total count, and the sum of the values.
func (h *Histogram) Snapshot() (upTo map[float64]uint64, count uint64, sum float64) {
	upTo = make(map[float64]uint64, len(h.bounds))
	for i := range h.counts {
		count += h.counts[i].Load()
		if i < len(h.bounds) {
			upTo[h.bounds[i]] = count
		}
	}
	return upTo, count, math.Float64frombits(h.sumBits.Load())
}
