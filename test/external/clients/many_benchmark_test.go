package clients

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
)

var otherCheckout = flag.String("clients.other", "", "the absolute `path` of another checkout, whose clients the benchmarks also measure")

// BenchmarkManyLeases prints the table of the clients in bench/README.md. One process acquires all its
// leases at once from three nodes with a secret, and then keeps them for 20 s. Run it with -benchtime 1x.
func BenchmarkManyLeases(b *testing.B) {
	command := process.Build(b)
	checkouts := map[string]string{"": "../../.."}
	labels := []string{""}
	if *otherCheckout != "" {
		checkouts[" (other)"], labels = *otherCheckout, append(labels, " (other)")
	}
	rows := []string{
		"| Client | Leases | Held at the end | Lost | Connections opened | CPU to start (s) | CPU for 20 s more (s) |",
		"|---|---|---|---|---|---|---|",
	}
	for _, client := range []struct {
		name    string
		prepare func(t testing.TB, checkout, file string) (program []string)
		file    string
	}{{"TypeScript", prepareNodeProgram, "node/many.mjs"}, {"Python", preparePythonProgram, "python/many.py"}} {
		for _, label := range labels {
			b.Run(client.name+label, func(b *testing.B) {
				program := client.prepare(b, checkouts[label], client.file)
				for _, leases := range []int{200, 1000} {
					b.Run(fmt.Sprint(leases), func(b *testing.B) {
						for b.Loop() {
							rows = append(rows, "| "+client.name+label+" | "+measureManyLeases(b, command, program, leases))
						}
						b.ReportMetric(0, "ns/op")
					})
				}
			})
		}
	}
	fmt.Println(strings.Join(rows, "\n"))
}

// measureManyLeases returns the cells of one row. The start ends when all leases are held, or after 10 s.
func measureManyLeases(b *testing.B, command string, program []string, leases int) string {
	h := startManyHolder(startClusterOf(b, command, true), program, leases, 15*time.Second)
	var started holderState
	limit := time.Now().Add(10 * time.Second)
	eventually(b, "the start has ended", func() bool {
		started = h.state()
		return started.Held == leases || time.Now().After(limit)
	})
	time.Sleep(20 * time.Second)
	end := h.state()
	b.ReportMetric(end.CPU-started.CPU, "cpu-s/20s")
	return fmt.Sprintf("%d | %d | %d | %d | %.1f | %.1f |", leases, end.Held, end.Lost, h.connections.Load(), started.CPU, end.CPU-started.CPU)
}
