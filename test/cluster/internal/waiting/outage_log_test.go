package waiting

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// logBuffer collects log lines. It is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// A wait without a limit does not end in an outage, so the store must log the outage, and its end. The lease stays held
// afterwards, so no response to a waiter shows a client that the outage is over.
func TestOutage_IsLoggedOnceWhileCallersWait(t *testing.T) {
	for _, kind := range kindsOfWait {
		for _, outage := range []time.Duration{15 * time.Second, 35 * time.Second, 65 * time.Second} {
			var log logBuffer
			withLoggingCluster(t, time.Millisecond, time.Millisecond, slog.New(slog.NewTextHandler(&log, nil)), func(c *distantCluster) {
				ctx, cancel := context.WithCancel(c.Context())
				r := &busyRig{distantCluster: c, ctx: ctx}
				defer r.workers.Wait()
				defer cancel()
				c.acquire(c.nodes[0], "p/slot/1")
				for _, s := range []lease.Store{c.nodes[1], c.openStore(clientOfFollower)} {
					for range 3 {
						r.workers.Go(func() { _ = r.hold(s, lease.Job{Slots: kind.slots}, time.Second, kind.names...) })
					}
				}
				time.Sleep(time.Second)
				start := len(log.String())
				wantLines := func(when string, counts map[string]int) {
					for message, want := range counts {
						if got := strings.Count(log.String()[start:], message); got != want {
							c.Errorf("%s, %s an outage of %v: %q was logged %d times, want %d", kind.name, when, outage, message, got, want)
						}
					}
				}
				const nodeStart, nodeEnd = `msg="no leader is known`, "a leader is known again"
				const clientStart, clientEnd = "the cluster has no leader or is not responding", "cluster is responding again"
				r.loseMajority()
				time.Sleep(outage)
				wantLines("in", map[string]int{nodeStart: replicas, nodeEnd: 0, clientStart: 1, clientEnd: 0})
				c.setDelay(time.Millisecond)
				time.Sleep(12 * time.Second) // a client pauses for up to 10 s between its rounds
				wantLines("after", map[string]int{nodeStart: replicas, nodeEnd: replicas, clientStart: 1, clientEnd: 1})
			})
		}
	}
}
