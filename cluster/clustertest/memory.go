package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// Memory is the record of one cluster, in memory, with the places at which its
// replicas run. It has no goroutine, does no I/O and knows no time but package
// time's, so it works in a testing/synctest bubble. It is safe for concurrent use.
type Memory struct {
	seed uint64

	mu     sync.Mutex // guards everything below, and what places keep
	record cluster.Record
	places []*Place
}

// Link is the state of the way from a place to the record and back. The zero value
// delivers everything at once.
type Link struct {
	// Delay is the longest time that a request or an answer is under way. Each one
	// takes a random part of it, so that later ones may overtake it.
	Delay time.Duration
	// Lose is the probability, 0 to 1, that a request or an answer is lost.
	Lose float64
	// Cut loses everything that is sent while it is set.
	Cut bool
}

// Place is where one disk is, and the registry as a replica there sees it. A replica
// that starts again with its disk has the same Place; one without gets a new one.
type Place struct {
	memory *Memory
	name   string

	// Guarded by memory.mu.
	rand    *rand.Rand
	host    string
	link    Link
	leaving bool
	ended   bool
}

var _ cluster.Registry = (*Place)(nil)

// NewMemory returns the registry of a cluster that has no record. Equal seeds give
// equal delays and losses to calls that come in the same order.
func NewMemory(seed uint64) *Memory { return &Memory{seed: seed} }

// Start makes a place for a replica that others reach at host.
func (m *Memory) Start(host string) *Place {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := len(m.places)
	p := &Place{memory: m, host: host, name: fmt.Sprintf("%s/%d", host, n), rand: rand.New(rand.NewPCG(m.seed, uint64(n)))}
	m.places = append(m.places, p)
	return p
}

// Record returns the record as it is now.
func (m *Memory) Record() cluster.Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return clone(m.record)
}

// SetRecord replaces the record as a person would who deletes it, with the zero
// Record, or sets it back to an older one.
func (m *Memory) SetRecord(r cluster.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record = clone(r)
}

// SetLink sets the way to the record and back, also for what is under way.
func (p *Place) SetLink(l Link) { p.change(func() { p.link = l }) }

// Move gives the replica another address; its disk comes with it.
func (p *Place) Move(host string) { p.change(func() { p.host = host }) }

// SetLeaving says whether the replica is being stopped for good (Registry.Leaving).
func (p *Place) SetLeaving(leaving bool) { p.change(func() { p.leaving = leaving }) }

// End says that nothing can ever run again with the disk of the place. To stop the
// replica is up to the caller: one that goes on is what a false death certificate does.
func (p *Place) End() { p.change(func() { p.ended, p.leaving = true, true }) }

func (p *Place) change(f func()) {
	p.memory.mu.Lock()
	defer p.memory.mu.Unlock()
	f()
}

// Find implements cluster.Registry.
func (p *Place) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	_, port, _ := net.SplitHostPort(self.Address)
	return ask(ctx, p, "find replicas", func() (addresses []string, err error) {
		for _, other := range p.memory.places {
			if !other.ended {
				addresses = append(addresses, net.JoinHostPort(other.host, port))
			}
		}
		return addresses, nil
	})
}

// Load implements cluster.Registry.
func (p *Place) Load(ctx context.Context) (cluster.Record, error) {
	return ask(ctx, p, "load the record", func() (cluster.Record, error) { return clone(p.memory.record), nil })
}

// Swap implements cluster.Registry. A request that is under way when ctx ends may
// arrive later, and counts then.
func (p *Place) Swap(ctx context.Context, from, to cluster.Record) error {
	from, to = clone(from), clone(to)
	_, err := ask(ctx, p, "swap the record", func() (struct{}, error) {
		if !p.memory.record.Equal(from) {
			return struct{}{}, cluster.ErrChanged
		}
		p.memory.record = to
		return struct{}{}, nil
	})
	return err
}

// Place implements cluster.Registry. It has one disk, whoever asks.
func (p *Place) Place(ctx context.Context, _ cluster.Replica) (string, error) {
	return ask(ctx, p, "name the place", func() (string, error) { return p.name, nil })
}

// Gone implements cluster.Registry.
func (p *Place) Gone(ctx context.Context, place string) (bool, error) {
	return ask(ctx, p, "ask for place "+place, func() (bool, error) {
		i := slices.IndexFunc(p.memory.places, func(other *Place) bool { return other.name == place })
		if i < 0 {
			return false, fmt.Errorf("%q is no place", place)
		}
		return p.memory.places[i].ended, nil
	})
}

// Leaving implements cluster.Registry.
func (p *Place) Leaving(ctx context.Context, _ cluster.Replica) (bool, error) {
	return ask(ctx, p, "ask whether the replica is leaving", func() (bool, error) { return p.leaving, nil })
}

// answer is what a request came to.
type answer[T any] struct {
	value T
	err   error
}

// ask carries a request over the link of p, has do answer it under the lock, and
// brings the answer back. Over a link that loses it, ask waits until ctx ends.
func ask[T any](ctx context.Context, p *Place, what string, do func() (T, error)) (T, error) {
	gaveUp := func() (none T, err error) { return none, fmt.Errorf("%s: %w", what, context.Cause(ctx)) }
	if ctx.Err() != nil {
		return gaveUp()
	}
	answered := make(chan answer[T], 1)
	p.send(func() {
		var a answer[T]
		p.change(func() { a.value, a.err = do() })
		p.send(func() { answered <- a })
	})
	select {
	case a := <-answered:
		return a.value, a.err
	case <-ctx.Done():
		return gaveUp()
	}
}

// send calls arrive when a message that is sent now has come over the link of p: at
// once, later or never.
func (p *Place) send(arrive func()) {
	var delay time.Duration
	lost := false
	p.change(func() {
		lost = p.link.Cut || p.rand.Float64() < p.link.Lose
		if p.link.Delay > 0 {
			delay = time.Duration(p.rand.Int64N(int64(p.link.Delay) + 1))
		}
	})
	switch {
	case lost:
	case delay == 0:
		arrive()
	default:
		time.AfterFunc(delay, func() {
			cut := false
			p.change(func() { cut = p.link.Cut })
			if !cut {
				arrive()
			}
		})
	}
}

// clone returns a copy that shares no voters with r.
func clone(r cluster.Record) cluster.Record {
	r.Voters = slices.Clone(r.Voters)
	for i, set := range r.Voters {
		r.Voters[i] = slices.Clone(set)
	}
	return r
}
