package process

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// memoryInterval is the time between two samples. The kernel keeps no peak of anonymous memory, but the Go runtime returns
// memory slowly enough for samples to find it.
const memoryInterval = 20 * time.Millisecond

// MemoryWatch tracks the anonymous memory of this process, on Linux. Unlike resident memory, that excludes mapped files,
// which the kernel reclaims before it kills a container. It is safe for concurrent use.
type MemoryWatch struct {
	stop     chan struct{}
	sampling sync.WaitGroup

	mu      sync.Mutex
	peakKiB int
	err     error
}

// WatchMemory takes samples until Stop is called.
func WatchMemory() *MemoryWatch {
	w := &MemoryWatch{stop: make(chan struct{})}
	w.sample()
	w.sampling.Go(func() {
		for tick := time.Tick(memoryInterval); ; {
			select {
			case <-tick:
				w.sample()
			case <-w.stop:
				return
			}
		}
	})
	return w
}

func (w *MemoryWatch) sample() {
	var kib int
	status, err := os.ReadFile("/proc/self/status")
	if err == nil {
		_, value, _ := strings.Cut(string(status), "RssAnon:")
		_, err = fmt.Sscan(value, &kib)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.peakKiB, w.err = max(w.peakKiB, kib), cmp.Or(w.err, err)
}

// PeakKiB returns the highest sample so far. It fails if any sample could not be read.
func (w *MemoryWatch) PeakKiB() (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return 0, fmt.Errorf("read RssAnon: %w", w.err)
	}
	return w.peakKiB, nil
}

// Stop ends the sampling. Call it once.
func (w *MemoryWatch) Stop() {
	close(w.stop)
	w.sampling.Wait()
}
