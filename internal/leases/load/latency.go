package load

import (
	"math/bits"
	"strconv"
	"sync/atomic"
	"time"
)

// Milliseconds is a duration in milliseconds, the unit that reports and JSON use.
type Milliseconds float64

// InMilliseconds converts d to milliseconds.
func InMilliseconds(d time.Duration) Milliseconds {
	return Milliseconds(d) / Milliseconds(time.Millisecond)
}

// String formats m with about three significant digits, without the unit.
func (m Milliseconds) String() string {
	decimals := 3
	for rest := m; rest >= 1 && decimals > 0; rest /= 10 {
		decimals--
	}
	return strconv.FormatFloat(float64(m), 'f', decimals, 64)
}

// Latency summarizes the durations of one kind of call, to within 1%.
type Latency struct {
	Calls int64        `json:"calls"`
	P50   Milliseconds `json:"p50"`
	P99   Milliseconds `json:"p99"`
	Max   Milliseconds `json:"max"`
}

// The histogram divides the range between two consecutive powers of two into bucketsPerDoubling buckets.
const (
	bucketBits         = 6
	bucketsPerDoubling = 1 << bucketBits
)

// histogram counts durations in constant memory. It is safe for concurrent use.
type histogram [(64 - bucketBits) * bucketsPerDoubling]atomic.Int64

// timeCall records the duration of call if it succeeds.
func (h *histogram) timeCall(call func() error) error {
	began := time.Now()
	err := call()
	if err == nil {
		h.add(time.Since(began))
	}
	return err
}

func (h *histogram) add(d time.Duration) {
	shift := max(bits.Len64(uint64(d))-bucketBits-1, 0)
	h[shift*bucketsPerDoubling+int(d>>shift)].Add(1)
}

func (h *histogram) latency() Latency {
	var n int64
	for i := range h {
		n += h[i].Load()
	}
	return Latency{Calls: n, P50: h.atRank(n - n/2), P99: h.atRank(n - n/100), Max: h.atRank(n)}
}

// atRank returns the midpoint of the bucket that contains the duration with the given rank, counted from 1.
func (h *histogram) atRank(rank int64) Milliseconds {
	for i := 0; ; i++ {
		rank -= h[i].Load()
		if rank <= 0 {
			shift := max(i/bucketsPerDoubling-1, 0)
			return InMilliseconds(time.Duration(i-shift*bucketsPerDoubling)<<shift + 1<<shift/2)
		}
	}
}
