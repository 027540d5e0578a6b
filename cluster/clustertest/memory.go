package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// Memory holds a cluster record in memory for simulated replicas. Create it with [NewMemory], and call
// [Memory.Start] to get each replica's [cluster.Registry].
//
// It is safe for concurrent use. It has no background goroutines, does no I/O and uses only the clock
// of package time, so it works in a [testing/synctest] bubble.
type Memory struct {
	seed uint64

	mu     sync.Mutex // guards the fields below, and the mutable fields of each Place
	record cluster.Record
	places []*Place
}

// Link describes the simulated network between one replica and the registry, in both directions. The
// zero value delivers every message immediately.
type Link struct {
	// Delay is the maximum latency of a request or response. Each message gets a random latency up to
	// Delay, so messages can be reordered.
	Delay time.Duration
	// Lose is the probability, from 0 to 1, that a request or response is dropped. The call then blocks
	// until its context ends.
	Lose float64
	// Cut simulates a network partition: it drops every message that is sent or would arrive while it
	// is set.
	Cut bool
}

// Place simulates one data volume, and is the [cluster.Registry] of the replica that uses it. Reuse a
// Place to simulate a restart with the same volume. Call [Memory.Start] again to simulate a restart
// with an empty one. It is safe for concurrent use.
type Place struct {
	memory *Memory
	name   string

	// Guarded by memory.mu.
	rand       *rand.Rand
	host       string
	link       Link
	leaving    bool
	volumeLost bool
}

var _ cluster.Registry = (*Place)(nil)

// NewMemory returns a Memory with no cluster record. The same seed produces the same delays and losses
// for the same sequence of calls.
func NewMemory(seed uint64) *Memory { return &Memory{seed: seed} }

// Start adds a replica that has a new volume and is reachable at host, and returns its registry.
func (m *Memory) Start(host string) *Place {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := len(m.places)
	p := &Place{memory: m, host: strings.Clone(host), name: fmt.Sprintf("%s/%d", host, n), rand: rand.New(rand.NewPCG(m.seed, uint64(n)))}
	m.places = append(m.places, p)
	return p
}

// Record returns a copy of the current cluster record, without any simulated delay or loss.
func (m *Memory) Record() cluster.Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cloneRecord(m.record)
}

// SetRecord overwrites the cluster record. Use it to simulate an operator who deletes the record (pass
// the zero Record) or restores an older one.
func (m *Memory) SetRecord(r cluster.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record = cloneRecord(r)
}

// SetLink sets the network conditions between this replica and the registry. Cut also applies to
// messages in flight.
func (p *Place) SetLink(l Link) { p.withLock(func() { p.link = l }) }

// Move changes the replica's host. It keeps its volume.
func (p *Place) Move(host string) { p.withLock(func() { p.host = strings.Clone(host) }) }

// SetLeaving sets the result of [Place.Leaving]: whether the replica is shutting down permanently.
func (p *Place) SetLeaving(leaving bool) { p.withLock(func() { p.leaving = leaving }) }

// End marks the volume as permanently lost: Gone and Leaving report true, and Find omits the replica.
// It does not stop the replica. Leave it running to simulate a platform that wrongly reports a volume
// as lost.
func (p *Place) End() { p.withLock(func() { p.volumeLost, p.leaving = true, true }) }

func (p *Place) withLock(f func()) {
	p.memory.mu.Lock()
	defer p.memory.mu.Unlock()
	f()
}

// Find implements [cluster.Registry]. It returns the hosts of all places that have not ended, with the
// port of self.Address.
func (p *Place) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	_, port, _ := net.SplitHostPort(strings.Clone(self.Address)) // a node passes a valid address
	return roundTrip(ctx, p, "find replicas", func() (addresses []string, err error) {
		for _, other := range p.memory.places {
			if !other.volumeLost {
				addresses = append(addresses, net.JoinHostPort(other.host, port))
			}
		}
		return addresses, nil
	})
}

// Load implements [cluster.Registry]. It returns a copy of the record.
func (p *Place) Load(ctx context.Context) (cluster.Record, error) {
	return roundTrip(ctx, p, "load the record", func() (cluster.Record, error) { return cloneRecord(p.memory.record), nil })
}

// Swap implements [cluster.Registry]. A request that is in flight when ctx ends may still take effect.
func (p *Place) Swap(ctx context.Context, from, to cluster.Record) error {
	from, to = cloneRecord(from), cloneRecord(to)
	_, err := roundTrip(ctx, p, "swap the record", func() (struct{}, error) {
		if !p.memory.record.Equal(from) {
			return struct{}{}, cluster.ErrChanged
		}
		p.memory.record = to
		return struct{}{}, nil
	})
	return err
}

// Place implements [cluster.Registry]. It returns the identifier of p, whichever replica is passed.
func (p *Place) Place(ctx context.Context, _ cluster.Replica) (string, error) {
	return roundTrip(ctx, p, "get the place", func() (string, error) { return p.name, nil })
}

// Gone implements [cluster.Registry]. It reports whether [Place.End] was called for place, and returns
// an error for an unknown place.
func (p *Place) Gone(ctx context.Context, place string) (bool, error) {
	place = strings.Clone(place) // a delayed request can arrive after the call has returned
	return roundTrip(ctx, p, "check place "+place, func() (bool, error) {
		i := slices.IndexFunc(p.memory.places, func(other *Place) bool { return other.name == place })
		if i < 0 {
			return false, fmt.Errorf("unknown place %q", place)
		}
		return p.memory.places[i].volumeLost, nil
	})
}

// Leaving implements [cluster.Registry]. See [Place.SetLeaving].
func (p *Place) Leaving(ctx context.Context, _ cluster.Replica) (bool, error) {
	return roundTrip(ctx, p, "check whether the replica is leaving", func() (bool, error) { return p.leaving, nil })
}

// response is the result of a simulated request.
type response[T any] struct {
	value T
	err   error
}

// roundTrip sends a request over the link of p, runs do under the lock, and sends the response back. If the link drops
// either message, roundTrip waits until ctx ends.
func roundTrip[T any](ctx context.Context, p *Place, operation string, do func() (T, error)) (T, error) {
	contextError := func() (none T, err error) { return none, fmt.Errorf("%s: %w", operation, context.Cause(ctx)) }
	if ctx.Err() != nil {
		return contextError()
	}
	responses := make(chan response[T], 1)
	p.send(func() {
		var a response[T]
		p.withLock(func() { a.value, a.err = do() })
		p.send(func() { responses <- a })
	})
	select {
	case a := <-responses:
		return a.value, a.err
	case <-ctx.Done():
		return contextError()
	}
}

// send simulates one message over the link of p. It calls arrive immediately, after a delay, or never.
func (p *Place) send(arrive func()) {
	var delay time.Duration
	lost := false
	p.withLock(func() {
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
			p.withLock(func() { cut = p.link.Cut })
			if !cut {
				arrive()
			}
		})
	}
}

// cloneRecord returns a copy that shares no voters with r.
func cloneRecord(r cluster.Record) cluster.Record {
	r.Cluster, r.Origin, r.SavedData = strings.Clone(r.Cluster), strings.Clone(r.Origin), strings.Clone(r.SavedData)
	r.Voters = slices.Clone(r.Voters)
	for i, set := range r.Voters {
		r.Voters[i] = slices.Clone(set)
		for j, v := range set {
			r.Voters[i][j] = cluster.Voter{Server: strings.Clone(v.Server), Place: strings.Clone(v.Place)}
		}
	}
	return r
}
