package leasetest

import (
	"context"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

var atomicMutants = []mutant{
	{"reads an expired row, and then overwrites it", "G1 of the contenders for an expired lease one wins", takeOverInTwoSteps},
	{"checks a release, and then frees the name", "G1 a release in flight frees no later grant", writeInTwoSteps(0)},
	{"checks a release far away, and then frees the name", "G1 a release in flight frees no later grant", writeInTwoSteps(40 * time.Millisecond)},
	{"checks a put, and then writes by name", "G7 a put in flight writes nothing after its grant has ended", writeInTwoSteps(0)},
	{"checks a put far away, and then writes by name", "G7 a put in flight writes nothing after its grant has ended", writeInTwoSteps(40 * time.Millisecond)},
}

// checkToWrite is the time between a check and its write, without the network.
const checkToWrite = 2 * time.Millisecond

// takeOverInTwoSteps grants a new lease atomically, as a unique key does, but not an expired one.
func takeOverInTwoSteps(s *memstore.Store) hooks {
	var rows sync.Map
	var writing sync.Mutex
	return hooks{acquire: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
		_, exists := rows.LoadOrStore(name, true)
		if r, _ := s.Get(ctx, name); exists && !r.Held() {
			time.Sleep(checkToWrite)
			writing.Lock()
			defer writing.Unlock()
			s.Break(ctx, name)
		}
		return s.Acquire(ctx, name, owner, ttl)
	}}
}

// writeInTwoSteps makes Release and Put read the lease and then write it unconditionally. Each message takes oneWay.
func writeInTwoSteps(oneWay time.Duration) func(s *memstore.Store) hooks {
	return func(s *memstore.Store) hooks {
		h := distantHooks(s, func() { time.Sleep(oneWay) })
		var writing sync.Mutex
		checkAndWrite := func(ctx context.Context, g lease.Grant, write func(g lease.Grant) error) error {
			if r, _ := h.get(ctx, g.Name); r.Token != g.Token {
				return write(g)
			}
			time.Sleep(checkToWrite + oneWay)
			defer time.Sleep(oneWay)
			writing.Lock()
			defer writing.Unlock()
			if borrowed, err := s.Acquire(ctx, g.Name, "nobody", time.Second); err == nil { // memstore writes only under a grant
				defer s.Release(ctx, borrowed)
			}
			return write(asLiveGrant(s, g, lease.Record.Held))
		}
		h.release = func(ctx context.Context, g lease.Grant) error {
			return checkAndWrite(ctx, g, func(g lease.Grant) error { return s.Release(ctx, g) })
		}
		h.put = func(ctx context.Context, g lease.Grant, data []byte) error {
			return checkAndWrite(ctx, g, func(g lease.Grant) error { return s.Put(ctx, g, data) })
		}
		return h
	}
}
