package cpuload

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var (
	loadDuration = flag.Duration("cpuload.for", 0, "how long each load lasts; 0 skips the tests")
	workers      = flag.Int("cpuload.workers", 32, "compute-bound goroutines in each replica")
)

// With default settings, no lease is lost when every replica suddenly starts many compute-bound goroutines.
func TestCPULoad_LosesNoLease(t *testing.T) {
	if *loadDuration == 0 {
		t.Skip("takes all cores: run .ci/run cpuload")
	}
	for _, c := range []struct {
		name                   string
		processors, millicores int
		workers                int
		kills                  bool
	}{
		{name: "one core", processors: 1, workers: *workers},
		{name: "quota", processors: 2, millicores: 500, workers: *workers}, // Go uses at least 2 processors under a quota
		{name: "leader killed", processors: 1, workers: *workers / 2, kills: true},
		{name: "leader killed under a quota", processors: 2, millicores: 500, workers: *workers / 2, kills: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := startReplicas(t, c.processors)
			for _, r := range all {
				if c.millicores > 0 {
					r.limitCPU(t, c.millicores)
				}
			}
			for _, r := range all {
				fmt.Fprintln(r.Stdin, "compute", c.workers)
			}
			began := time.Now()
			if c.kills {
				<-time.After(*loadDuration / 4)
				all, _ = killLeader(t, all)
			}
			<-time.After(*loadDuration - time.Since(began))
			for _, r := range all {
				s := r.status(t) // fails the test if the replica has reported a lost lease
				t.Logf("%s in term %s, scheduling delay %.4s s", s[0], s[1], s[2])
				if delay, _ := strconv.ParseFloat(s[2], 64); s[3] != "<nil>" || delay < 0.05 {
					t.Errorf("status %q, want a live grant and a scheduling delay", s)
				}
				if n := strings.Count(r.Log(), "CPU starvation"); n > 1 || (n == 0 && c.workers >= 32) {
					t.Errorf("%d warnings of CPU starvation", n)
				}
			}
		})
	}
}

// BenchmarkFailover measures the time from kill -9 of the leader to the next renewal on a follower.
func BenchmarkFailover(b *testing.B) {
	var took []time.Duration
	for b.Loop() {
		rest, killed := killLeader(b, startReplicas(b, 2))
		fmt.Fprintln(rest[0].Stdin, "renew")
		rest[0].expectLine(b, "renewed <nil>")
		took = append(took, time.Since(killed))
		for _, r := range rest {
			r.Kill()
		}
	}
	slices.Sort(took)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(took[len(took)/2].Seconds()*1000, "median-ms")
	b.ReportMetric(took[len(took)-1].Seconds()*1000, "max-ms")
}

// BenchmarkIdle measures the CPU use and wakeups of an idle replica that holds one lease. It reports the mean of three
// replicas. Each iteration lasts one second.
func BenchmarkIdle(b *testing.B) {
	all := startReplicas(b, 2)
	used := func() (cpu time.Duration, wakeups int64) {
		for _, r := range all {
			threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", r.PID()))
			for _, path := range threads {
				var ran, waited, turns int64
				text, _ := os.ReadFile(path)
				if _, err := fmt.Sscan(string(text), &ran, &waited, &turns); err != nil {
					b.Fatalf("%s: %v", path, err)
				}
				cpu, wakeups = cpu+time.Duration(ran), wakeups+turns
			}
		}
		return cpu, wakeups
	}
	cpuBefore, wakeupsBefore := used()
	for b.Loop() {
		<-time.After(time.Second)
	}
	cpu, wakeups := used()
	seconds := b.Elapsed().Seconds() * float64(len(all))
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(100*(cpu-cpuBefore).Seconds()/seconds, "%core")
	b.ReportMetric(float64(wakeups-wakeupsBefore)/seconds, "wakeups/s")
}
