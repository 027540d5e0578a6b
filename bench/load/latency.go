package load

import (
	"math/bits"
	"strconv"
	"sync/atomic"
	"time"
)

// Milliseconds is a duration in the unit of reports and of JSON.
type Milliseconds float64

// InMilliseconds converts d.
func InMilliseconds(d time.Duration) Milliseconds {
	return Milliseconds(d) / Milliseconds(time.Millisecond)
}

// String returns about three digits, without the unit.
func (m Milliseconds) String() string {
	decimals := 3
	for rest := m; rest >= 1 && decimals > 0; rest /= 10 {
		decimals--
	}
	return strconv.FormatFloat(float64(m), 'f', decimals, 64)
}

// Latency says how long the calls of one kind took, to within 1 %.
type Latency struct {
	Calls int64        `json:"calls"`
	P50   Milliseconds `json:"p50"`
	P99   Milliseconds `json:"p99"`
	Max   Milliseconds `json:"max"`
}

// Each power of two is divided into so many buckets.
const (
	stepBits = 6
	steps    = 1 << stepBits
)

// histogram counts durations in the same memory however long a run is. Safe for concurrent use.
type histogram [(64 - stepBits) * steps]atomic.Int64

// time counts the duration of call, if it succeeds.
func (h *histogram) time(call func() error) error {
	began := time.Now()
	err := call()
	if err == nil {
		h.add(time.Since(began))
	}
	return err
}

func (h *histogram) add(d time.Duration) {
	shift := max(bits.Len64(uint64(d))-stepBits-1, 0)
	h[shift*steps+int(d>>shift)].Add(1)
}

func (h *histogram) latency() Latency {
	var n int64
	for i := range h {
		n += h[i].Load()
	}
	return Latency{Calls: n, P50: h.at(n - n/2), P99: h.at(n - n/100), Max: h.at(n)}
}

// at returns the middle of the bucket that has the duration of this rank, counted from 1.
func (h *histogram) at(rank int64) Milliseconds {
	for i := 0; ; i++ {
		if rank -= h[i].Load(); rank <= 0 {
			shift := max(i/steps-1, 0)
			return InMilliseconds(time.Duration(i-shift*steps)<<shift + 1<<shift/2)
		}
	}
}
