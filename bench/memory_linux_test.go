package bench

import (
	"context"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// BenchmarkDueMemory reports the peak anonymous memory of a process whose only node runs 5,000 empty jobs with full histories, all due
// in the same second. Run it with -benchtime 1x, and with the GOMEMLIMIT in question.
func BenchmarkDueMemory(b *testing.B) {
	for b.Loop() {
		debug.FreeOSMemory()
		c := openClusterAt(b, raftlease.Open, loopback.Addr(b))
		ctx, cancel := context.WithCancel(b.Context())
		memory := process.WatchMemory()
		storeFullRecords(c)
		var starts atomic.Int64
		first := time.Now().Truncate(time.Second).Add(duePeriod)
		scheduleWithRunner(ctx, &countingNode{c.nodes[0], b, new(atomic.Int64)}, first, func(time.Time) {
			if starts.Add(1) == dueRounds*dueJobCount {
				cancel()
			}
		})
		cancel()
		memory.Stop()
		peakKiB, err := memory.PeakKiB()
		c.must(err)
		b.ReportMetric(float64(peakKiB)/1024, "peak-MiB")
		c.must(c.nodes[0].Close())
	}
	b.ReportMetric(0, "ns/op")
}
