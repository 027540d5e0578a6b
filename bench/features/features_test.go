package features

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// operation executes a feature once, and returns the time that counts.
type operation func() time.Duration

// feature is something that a user does, with a quantity on which its cost may depend.
type feature struct {
	name       string
	unit       string // what the sizes count
	sizes      []int  // the usual size first
	interfaces []string
	prepare    func(t *target, size int) operation
}

// from returns a usual size, and ten and a hundred times that.
func from(usual int) []int { return []int{usual, 10 * usual, 100 * usual} }

// timed returns the operation that times all of f.
func timed(f func()) operation {
	return func() time.Duration {
		began := time.Now()
		f()
		return time.Since(began)
	}
}

func allFeatures() []feature {
	return slices.Concat(leaseFeatures, jobFeatures, storageFeatures, fenceFeatures, commandFeatures(), remoteFeatures())
}

// BenchmarkFeatures prints a table with the median time of each feature. Each cell has a new store.
func BenchmarkFeatures(b *testing.B) {
	rows := []string{"| feature | interface | sizes | median times (ms) | growth |", "|---|---|---|---|---|"}
	for _, f := range allFeatures() {
		for _, via := range f.interfaces {
			var sizes, times []string
			var medians []float64
			for _, size := range f.sizes {
				b.Run(fmt.Sprint(f.name, "/", via, "/", size), func(b *testing.B) {
					run := f.prepare(newTarget(b, via), size)
					var took []time.Duration
					for b.Loop() {
						took = append(took, run())
					}
					slices.Sort(took)
					median := took[len(took)/2].Seconds() * 1000
					b.ReportMetric(0, "ns/op")
					b.ReportMetric(median, "p50-ms")
					sizes, times, medians = append(sizes, fmt.Sprint(size)), append(times, fmt.Sprintf("%.3f", median)), append(medians, median)
				})
			}
			if len(medians) > 0 {
				rows = append(rows, fmt.Sprintf("| %s | %s | %s %s | %s | %.1f |",
					f.name, via, strings.Join(sizes, " / "), f.unit, strings.Join(times, " / "), medians[len(medians)-1]/medians[0]))
			}
		}
	}
	fmt.Println(strings.Join(rows, "\n"))
}

// An operation fails its test if the product returns an error, so this keeps the benchmark working.
func TestFeatures_RunAtTheUsualSize(t *testing.T) {
	for _, f := range allFeatures() {
		if via := f.interfaces[0]; via != viaPython { // test/external/clients has the programs that the clients need
			t.Run(f.name, func(t *testing.T) {
				t.Parallel()
				f.prepare(newTarget(t, via), f.sizes[0])()
			})
		}
	}
}
