package clients

import (
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// BenchmarkPythonShortLock reports the client's CPU time for one run of an empty job, on three nodes with a secret.
// Each iteration measures 200 runs, and the result is their median. Run it with -benchtime 9x.
// The cost depends on the version of OpenSSL, so it measures the system's Python and the newest one.
func BenchmarkPythonShortLock(b *testing.B) {
	c := startCluster(b, true)
	args := []string{strings.Join(c.nodes.AddrList(), ","), c.credentials()[0]}
	const file = "python/short_locks.py"
	programs := map[string][]string{
		"":        preparePythonProgram(b, "../../..", file),
		"newest-": pythonCommand(requirePythonVersion(b, supportedPythons[len(supportedPythons)-1]), "../../..", file),
	}
	if *otherCheckout != "" {
		programs["other-"] = preparePythonProgram(b, *otherCheckout, file)
	}
	times := map[string][]float64{}
	connections := map[string]float64{}
	for b.Loop() {
		for label, program := range programs { // in turns, so that other load affects both alike
			var cost struct{ CPU, Connections float64 }
			if err := json.Unmarshal([]byte(c.output(exec.Command(program[0], slices.Concat(program[1:], args)...))), &cost); err != nil {
				b.Fatal(err)
			}
			times[label], connections[label] = append(times[label], cost.CPU), cost.Connections
		}
	}
	b.ReportMetric(0, "ns/op")
	for label, all := range times {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], label+"cpu-ms/lock")
		b.ReportMetric(connections[label], label+"connections/lock")
	}
}
