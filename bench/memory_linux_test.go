package bench

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/test/loopback"
)

// BenchmarkDueMemory reports the peak anonymous memory of a process whose only node runs 5,000 empty jobs with full histories, all due
// in the same second. Run it with -benchtime 1x, and with the GOMEMLIMIT in question.
func BenchmarkDueMemory(b *testing.B) {
	for b.Loop() {
		debug.FreeOSMemory()
		c := openClusterAt(b, raftlease.Open, loopback.Addr(b))
		ctx, cancel := context.WithCancel(b.Context())
		peakKiB := make(chan float64, 1)
		go func() { peakKiB <- samplePeakMemory(ctx, b) }()
		storeFullRecords(c)
		var starts atomic.Int64
		first := time.Now().Truncate(time.Second).Add(duePeriod)
		scheduleWithRunner(ctx, &countingNode{c.nodes[0], b, new(atomic.Int64)}, first, func(time.Time) {
			if starts.Add(1) == dueRounds*dueJobCount {
				cancel()
			}
		})
		cancel()
		b.ReportMetric(<-peakKiB/1024, "peak-MiB")
		c.must(c.nodes[0].Close())
	}
	b.ReportMetric(0, "ns/op")
}

// samplePeakMemory returns the most anonymous memory that the process has until ctx ends. The kernel's own peak includes
// mapped files, which it can reclaim.
func samplePeakMemory(ctx context.Context, b *testing.B) (peakKiB float64) {
	for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
		var kib float64
		status, err := os.ReadFile("/proc/self/status")
		if err == nil {
			_, value, _ := strings.Cut(string(status), "RssAnon:")
			_, err = fmt.Sscan(value, &kib)
		}
		if err != nil {
			b.Error(err)
			break
		}
		peakKiB = max(peakKiB, kib)
	}
	return peakKiB
}
