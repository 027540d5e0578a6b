package programs

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/lease"
)

// service runs one loop on every replica of a deployment.
type service struct {
	*testing.T
	deployment
	ttl    time.Duration
	noise  time.Duration // how late a busy machine may wake a replica; zero in virtual time
	sheet  timesheet
	cancel [replicas]context.CancelFunc
	exited [replicas]atomic.Bool
}

// withService returns a program that starts the replicas, and calls scenario when one of them works. It fails if two
// have worked at once (G1, G4), or if a token has fallen (G2).
func withService(run loop, scenario func(s *service, holder int)) program {
	return func(t *testing.T, d deployment) {
		s := &service{T: t, deployment: d, ttl: 9 * time.Second, noise: 2 * time.Second}
		if clock.Virtual() {
			s.ttl, s.noise = lease.DefaultTTL, 0
		}
		var running sync.WaitGroup
		for i, store := range d.stores {
			ctx, cancel := context.WithCancel(t.Context())
			s.cancel[i] = cancel
			running.Go(func() {
				defer s.exited[i].Store(true)
				run(ctx, replica{store, ownerName(i), s.ttl, func(token uint64) func() { return s.sheet.begin(i, token) }})
			})
		}
		defer func() {
			for i, cancel := range s.cancel {
				cancel()
				if d.setCut != nil {
					d.setCut(i, false)
				}
			}
			running.Wait()
			if got := s.sheet.read(); got.overlap > s.noise || !slices.IsSorted(got.tokens) {
				t.Errorf("two replicas worked for %v, and the job started with the tokens %v", got.overlap, got.tokens)
			}
		}()
		scenario(s, s.awaitWorker())
	}
}

func ownerName(replica int) string { return fmt.Sprint("replica-", replica) }

// awaitWorker waits until exactly one replica works, and returns it.
func (s *service) awaitWorker() int {
	s.Helper()
	var working []int
	eventually(s, "one replica works", func() bool {
		working = s.sheet.read().working
		return len(working) == 1
	})
	return working[0]
}

// stop ends a replica's context, and waits until its loop has returned.
func (s *service) stop(replica int) {
	s.Helper()
	s.cancel[replica]()
	eventually(s, "the replica exits", s.exited[replica].Load)
}

// stopAllBut stops the other replicas together, so that the job does not move between them.
func (s *service) stopAllBut(replica int) {
	s.Helper()
	others := []int{(replica + 1) % replicas, (replica + 2) % replicas}
	for _, i := range others {
		s.cancel[i]()
	}
	for _, i := range others {
		s.stop(i)
	}
}

// assertWithin checks that an event in a partition has happened by its promised time.
func (s *service) assertWithin(limit time.Duration, since time.Time, event string) {
	s.Helper()
	allowed := limit + s.noise + standbyPause // the last term covers the test's polling
	took := time.Since(since)
	s.Logf("%s after %v", event, took)
	if took > allowed {
		s.reportDelay("want at most %v", limit)
	}
}

// reportDelay reports a failure that a busy machine can cause. In virtual time, it always fails the test.
func (s *service) reportDelay(format string, args ...any) {
	s.Helper()
	if clock.Virtual() {
		s.Errorf(format, args...)
		return
	}
	timing.Errorf(s, format, args...)
}
