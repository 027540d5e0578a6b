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

// BenchmarkDueMemory reports the peak resident memory of a process whose only node runs 5,000 empty jobs with full histories, all due
// in the same second. Run it with -benchtime 1x, and with the GOMEMLIMIT in question.
func BenchmarkDueMemory(b *testing.B) {
	for b.Loop() {
		debug.FreeOSMemory()
		c := openClusterAt(b, raftlease.Open, loopback.Addr(b))
		c.must(os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak
		storeFullRecords(c)
		ctx, cancel := context.WithCancel(b.Context())
		var starts atomic.Int64
		first := time.Now().Truncate(time.Second).Add(duePeriod)
		scheduleWithRunner(ctx, &countingNode{c.nodes[0], b, new(atomic.Int64)}, first, func(time.Time) {
			if starts.Add(1) == dueRounds*dueJobCount {
				cancel()
			}
		})
		cancel()
		status, err := os.ReadFile("/proc/self/status")
		c.must(err)
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		var kib float64
		_, err = fmt.Sscan(peak, &kib)
		c.must(err)
		b.ReportMetric(kib/1024, "peak-MiB")
		c.must(c.nodes[0].Close())
	}
	b.ReportMetric(0, "ns/op")
}
