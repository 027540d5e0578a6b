package compare

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/internal/testkit/poll"
)

const (
	ttl = 3 * time.Second

	// waitLimit bounds the wait for a condition that must become true. It is long enough for a slow machine.
	waitLimit = time.Minute

	// minSettledWrites is how many consecutive writes must come from one worker before a scenario ends.
	minSettledWrites = 20
)

// testbed is the environment of a scenario: two workers, the store that they use, and the resource that they write
// to.
type testbed struct {
	t    testing.TB
	a, b *childProcess
	*database
	*raftCluster

	gate    *fence.Gate
	began   time.Time
	faultAt time.Time // when the fault was injected

	mu              sync.Mutex
	writes          []resourceWrite
	probeGrantTimes []time.Time // the times of successful probes
}

// resourceWrite is a write that reached the resource.
type resourceWrite struct {
	worker    string
	token     uint64
	checkedAt time.Time // when its worker last checked its grant successfully
	accepted  bool      // the gate accepted it
}

func newTestbed(t testing.TB) *testbed {
	t.Helper()
	return &testbed{t: t, gate: fence.NewGate(fence.NewMemory()), began: time.Now()}
}

// startWorkers starts the workers, which do not compete for the lease yet.
func (s *testbed) startWorkers(ttl time.Duration, a, b childSpec) {
	s.t.Helper()
	a.ID, b.ID, a.TTL, b.TTL = "a", "b", ttl, ttl
	s.a, s.b = s.startChild(a), s.startChild(b)
	s.awaitReady(s.a, s.b)
}

func (s *testbed) awaitReady(all ...*childProcess) {
	s.t.Helper()
	for _, p := range all {
		s.eventually(p.ID+" is ready", func() bool { return p.reportCount("ready") > 0 })
	}
}

// establishHolder makes worker a hold the lease and worker b compete for it. It returns right after worker a has
// renewed, and the caller then injects its fault.
func (s *testbed) establishHolder() {
	s.t.Helper()
	s.a.send("contend")
	s.a.awaitNext("act")
	s.b.send("contend")
	s.b.awaitNext("granted")
	s.a.awaitNext("renewed")
	s.faultAt = time.Now()
}

// handleReport records a report. It passes each write through the fencing gate.
func (s *testbed) handleReport(by string, r report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch at := time.Unix(0, r.At); r.What {
	case "act":
		err := s.gate.Check(context.Background(), jobName, r.Token)
		s.writes = append(s.writes, resourceWrite{worker: by, token: r.Token, checkedAt: at, accepted: err == nil})
	case "granted":
		s.probeGrantTimes = append(s.probeGrantTimes, at)
	}
}

// awaitSettled waits until 1.5 TTLs have passed since the fault, one worker holds the lease, and the store grants
// leases.
func (s *testbed) awaitSettled() {
	s.t.Helper()
	from := time.Now()
	s.eventually("one worker holds the lease, and probes succeed", func() bool {
		if time.Since(s.faultAt) < s.a.TTL+s.a.TTL/2 {
			return false
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.writes) < minSettledWrites || len(s.probeGrantTimes) == 0 || s.probeGrantTimes[len(s.probeGrantTimes)-1].Before(from) {
			return false
		}
		last := s.writes[len(s.writes)-minSettledWrites:]
		for _, x := range last {
			if x.worker != last[0].worker || !x.accepted || x.checkedAt.Before(from) {
				return false
			}
		}
		return true
	})
}

func (s *testbed) eventually(what string, ok func() bool) {
	s.t.Helper()
	poll.Every(5*time.Millisecond, waitLimit)(s.t, what, ok)
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	t.Cleanup(cancel)
	return ctx
}
