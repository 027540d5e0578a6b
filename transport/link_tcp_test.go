package transport_test

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/raftlease/raftlease/transport"
)

// linkOverTCP starts two members on loopback, and returns the Link of the first, which calls "b". It checks for
// leaked goroutines.
func linkOverTCP(t testing.TB, h handler) *transport.Link {
	t.Helper()
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, before) })
	var links [2]*transport.Link
	var addrs [2]string
	for i, id := range []string{"a", "b"} {
		m, err := transport.Listen(transport.Config{Addr: "127.0.0.1:0"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close() })
		addrs[i] = m.Addr().String()
		links[i] = transport.NewLink(m, transport.LinkConfig{Cluster: "c1", ID: id, Handle: h.handle,
			Address: func(string) (string, bool) { return addrs[1], true }})
	}
	return links[0]
}

func TestLink_OverTCP(t *testing.T) {
	l := linkOverTCP(t, echo)
	var wg sync.WaitGroup
	for i := range 16 {
		wg.Go(func() {
			for j := range 200 {
				want := fmt.Sprint("a ", i, j)
				if got, err := l.Call(t.Context(), "b", []byte(want[2:])); string(got) != want || err != nil {
					t.Errorf("got %q and %v, want %q", got, err, want)
				}
			}
		})
	}
	wg.Wait()
	go l.Call(t.Context(), "b", make([]byte, 4<<20)) // may end with any result, but must not leak
}

func BenchmarkLink(b *testing.B) {
	response := make([]byte, 20)
	l := linkOverTCP(b, func(context.Context, string, []byte) []byte { return response })
	request := make([]byte, 100)
	for _, callers := range []int{1, 16, 256} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			b.ReportAllocs()
			var left atomic.Int64
			left.Store(int64(b.N))
			var wg sync.WaitGroup
			for range callers {
				wg.Go(func() {
					for left.Add(-1) >= 0 {
						if _, err := l.Call(b.Context(), "b", request); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "calls/s")
		})
	}
}

// BenchmarkLink_Waiting measures the memory of long-running calls on both sides, including the callers' goroutines.
func BenchmarkLink_Waiting(b *testing.B) {
	const calls = 8000
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapInuse + m.StackInuse
	}
	var peak float64 // usually the first iteration, because later ones reuse goroutines
	for b.Loop() {
		arrived := make(chan struct{}, calls)
		l := linkOverTCP(b, func(ctx context.Context, _ string, _ []byte) []byte {
			arrived <- struct{}{}
			<-ctx.Done()
			return nil
		})
		before := heap()
		ctx, cancel := context.WithCancel(b.Context())
		var wg sync.WaitGroup
		request := make([]byte, 100)
		for range calls {
			wg.Go(func() { l.Call(ctx, "b", request) })
		}
		for range calls {
			<-arrived
		}
		peak = max(peak, float64(heap()-before)/calls)
		cancel()
		wg.Wait()
	}
	b.ReportMetric(peak, "B/call")
}
