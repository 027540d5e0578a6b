package programs

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/lease"
)

func TestLoops(t *testing.T) {
	var trials []trial
	for _, scenario := range []struct {
		name   string
		stores []storeKind
		play   func(s *service, holder int)
	}{
		{"a stop passes the job on", allStores, stopInTurn},
		{"a short partition costs nothing", remoteStores, cutBriefly},
		{"a long partition moves the job", remoteStores, cutPastTheLease},
		{"the last replica exits without its store", remoteStores, stopWithoutStore},
	} {
		// lib/pq ignores its context on a silent connection, so the store must abandon its calls.
		stores := append(slices.Clip(scenario.stores), storeKind{"libpq", deployLibPQ, false})
		for name, run := range loops {
			trials = append(trials, trial{name + "/" + scenario.name, stores, withService(run, scenario.play)})
		}
	}
	runTrials(t, trials...)
}

// assertUninterrupted lets time pass, and checks that the first holder still works.
func (s *service) assertUninterrupted(holder int, during time.Duration) {
	s.Helper()
	time.Sleep(during)
	if got := s.sheet.read(); len(got.tokens) != 1 || !slices.Equal(got.working, []int{holder}) {
		s.reportDelay("the job started %d times and runs on %v, want once and on %d", len(got.tokens), got.working, holder)
	}
}

func stopInTurn(s *service, holder int) {
	s.assertUninterrupted(holder, s.ttl*4/3)
	for range replicas {
		holder = s.awaitWorker()
		s.stop(holder)
		r, err := s.stores[holder].Get(s.Context(), jobName)
		if (err != nil && !errors.Is(err, lease.ErrNotFound)) || strings.HasPrefix(r.Owner, ownerName(holder)) {
			s.reportDelay("after the exit of replica %d: holder %q, error %v; want a released lease", holder, r.Owner, err)
		}
	}
	got := s.sheet.read()
	if len(got.tokens) != replicas { // a lease has expired; withService limits the overlap that this can cause
		s.reportDelay("the job started %d times, want %d", len(got.tokens), replicas)
	} else if got.peak != 1 {
		s.Errorf("the job ran on %d replicas at once, want 1", got.peak)
	}
}

// cutBriefly cuts the holder off while its first renewal is due.
func cutBriefly(s *service, holder int) {
	time.Sleep(s.ttl / 6)
	s.setCut(holder, true)
	time.Sleep(s.ttl / 3)
	s.setCut(holder, false)
	s.assertUninterrupted(holder, s.ttl)
}

func cutPastTheLease(s *service, holder int) {
	s.setCut(holder, true)
	cutAt := time.Now()
	eventually(s, "the holder drops the job", func() bool { return !slices.Contains(s.sheet.read().working, holder) })
	s.assertWithin(s.ttl, cutAt, "the holder dropped the job")
	if clock.Virtual() {
		time.Sleep(time.Minute - time.Since(cutAt))
	}
	if !s.cutsAll && s.awaitWorker() == holder {
		s.Error("the replica that is cut off works again")
	}
	s.setCut(holder, false)
	s.stopAllBut(holder)
	s.awaitWorker()
}

func stopWithoutStore(s *service, holder int) {
	s.stopAllBut(holder)
	s.setCut(holder, true)
	stoppedAt := time.Now()
	s.stop(holder)
	s.assertWithin(releaseLimit, stoppedAt, "the replica exited")
}
