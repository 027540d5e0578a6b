package compare

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/fence"
)

const (
	ttl = 3 * time.Second

	// patience bounds the wait for what must happen, on a machine of any speed.
	patience = time.Minute

	// calm is how many acts in a row have to be of one worker at the end.
	calm = 20
)

// stage is where a situation is played: two workers, the store that they use, and
// the resource that they act on.
type stage struct {
	t    testing.TB
	a, b *process
	*database
	*raftCluster

	gate   *fence.Gate
	began  time.Time
	marked time.Time // when it happened

	mu      sync.Mutex
	acts    []act
	granted []time.Time // answers to probes
}

// act is what reached the resource.
type act struct {
	by       string
	token    uint64
	looked   time.Time // when its worker last found that its grant is good
	admitted bool      // by the gate
}

func newStage(t testing.TB) *stage {
	t.Helper()
	return &stage{t: t, gate: fence.NewGate(fence.NewMemory()), began: time.Now()}
}

// employ starts the workers, which do not want the lease yet.
func (s *stage) employ(a, b part) {
	s.t.Helper()
	a.ID, b.ID, a.TTL, b.TTL = "a", "b", ttl, ttl
	s.a, s.b = s.begin(a), s.begin(b)
	s.ready(s.a, s.b)
}

func (s *stage) ready(all ...*process) {
	s.t.Helper()
	for _, p := range all {
		s.eventually(p.ID+" is ready", func() bool { return p.said("ready") > 0 })
	}
}

// hold lets a have the lease and b want it. Then it happens, right after a
// renewal of a.
func (s *stage) hold() {
	s.t.Helper()
	s.a.tell("contend")
	s.a.again("act")
	s.b.tell("contend")
	s.b.again("granted")
	s.a.again("renewed")
	s.marked = time.Now()
}

// heard takes a report: an act passes the gate before it is done.
func (s *stage) heard(by string, r report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch at := time.Unix(0, r.At); r.What {
	case "act":
		err := s.gate.Check(context.Background(), job, r.Token)
		s.acts = append(s.acts, act{by: by, token: r.Token, looked: at, admitted: err == nil})
	case "granted":
		s.granted = append(s.granted, at)
	}
}

// settles waits until one worker has the lease, another ttl and a half has passed
// and the store grants.
func (s *stage) settles() {
	s.t.Helper()
	from := time.Now()
	s.eventually("one worker has the lease, and others are granted", func() bool {
		if time.Since(s.marked) < ttl+ttl/2 {
			return false
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.acts) < calm || len(s.granted) == 0 || s.granted[len(s.granted)-1].Before(from) {
			return false
		}
		last := s.acts[len(s.acts)-calm:]
		for _, x := range last {
			if x.by != last[0].by || !x.admitted || x.looked.Before(from) {
				return false
			}
		}
		return true
	})
}

func (s *stage) eventually(what string, ok func() bool) {
	s.t.Helper()
	ctx := patient(s.t)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			s.t.Fatalf("waited %v and it did not happen: %s", patience, what)
		}
	}
}

func patient(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}
