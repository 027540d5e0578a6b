package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// brokenRegistry is a registry in which some calls are replaced by incorrect ones.
type brokenRegistry struct {
	cluster.Registry
	memory        *Memory
	load          func(ctx context.Context) (cluster.Record, error)
	swap          func(ctx context.Context, from, to cluster.Record) error
	find          func(port string) []string
	place         func() string
	alwaysGone    bool
	alwaysLeaving bool
}

func (b *brokenRegistry) Load(ctx context.Context) (cluster.Record, error) {
	if b.load != nil {
		return b.load(ctx)
	}
	return b.Registry.Load(ctx)
}

func (b *brokenRegistry) Swap(ctx context.Context, from, to cluster.Record) error {
	if b.swap != nil {
		return b.swap(ctx, from, to)
	}
	return b.Registry.Swap(ctx, from, to)
}

func (b *brokenRegistry) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	if b.find != nil {
		_, port, err := net.SplitHostPort(self.Address)
		return b.find(port), err
	}
	return b.Registry.Find(ctx, self)
}

func (b *brokenRegistry) Place(ctx context.Context, self cluster.Replica) (string, error) {
	if b.place != nil {
		return b.place(), nil
	}
	return b.Registry.Place(ctx, self)
}

func (b *brokenRegistry) Gone(ctx context.Context, place string) (bool, error) {
	gone, err := b.Registry.Gone(ctx, place)
	return gone || b.alwaysGone, err
}

func (b *brokenRegistry) Leaving(ctx context.Context, self cluster.Replica) (bool, error) {
	leaving, err := b.Registry.Leaving(ctx, self)
	return leaving || b.alwaysLeaving, err
}

// alterRecord returns a defect that alters each record before it is written.
func alterRecord(change func(r *cluster.Record)) func(b *brokenRegistry) {
	return func(b *brokenRegistry) {
		b.swap = func(ctx context.Context, from, to cluster.Record) error {
			to = cloneRecord(to)
			change(&to)
			return b.Registry.Swap(ctx, from, to)
		}
	}
}

// registryDefects lists defects to inject into a registry, each with the name of the contract case that must detect it.
var registryDefects = []struct {
	name, detectedBy string
	addDefect        func(b *brokenRegistry)
}{
	{"has a record from the start", "there is no record before the first swap", func(b *brokenRegistry) {
		b.load = func(context.Context) (cluster.Record, error) { return newRecord("x"), nil }
	}},
	{"caches the record", "every replica sees a swap at once", func(b *brokenRegistry) {
		var once sync.Once
		var r cluster.Record
		b.load = func(ctx context.Context) (cluster.Record, error) {
			once.Do(func() { r, _ = b.Registry.Load(ctx) })
			return r, nil
		}
	}},
	{"keeps one set of voters", "a record is read as it was written", alterRecord(func(r *cluster.Record) {
		r.Voters = r.Voters[:min(1, len(r.Voters))]
	})},
	{"drops Origin", "a record is read as it was written", alterRecord(func(r *cluster.Record) { r.Origin = "" })},
	{"drops Change", "a record is read as it was written", alterRecord(func(r *cluster.Record) { r.Change = 0 })},
	{"truncates the TTL to seconds", "a record is read as it was written", alterRecord(func(r *cluster.Record) { r.TTL = r.TTL.Truncate(time.Second) })},
	{"keeps numbers as JavaScript does", "a record is read as it was written", alterRecord(func(r *cluster.Record) { r.Term = min(r.Term, 1<<53) })},
	{"compares only part of the record", "a swap from a stale record changes nothing", func(b *brokenRegistry) {
		b.swap = func(ctx context.Context, from, to cluster.Record) error {
			latest, _ := b.Registry.Load(ctx)
			if latest.Cluster == from.Cluster && latest.Generation == from.Generation && latest.Term == from.Term {
				from = latest
			}
			return b.Registry.Swap(ctx, from, to)
		}
	}},
	{"checks and writes non-atomically", "exactly one of several concurrent first swaps succeeds", makeSwapNonAtomic},
	{"checks and writes non-atomically, with an existing record", "no swap is lost and ErrChanged means no effect", makeSwapNonAtomic},
	{"retries a swap with an unknown outcome", "a swap with an unknown outcome is safe to retry", func(b *brokenRegistry) {
		b.swap = func(ctx context.Context, from, to cluster.Record) error {
			err := b.Registry.Swap(ctx, from, to)
			if err != nil && !errors.Is(err, cluster.ErrChanged) {
				latest, _ := b.Registry.Load(backgroundCtx)
				to.Voters = append(slices.Clone(latest.Voters), to.Voters[0][len(to.Voters[0])-1:])
				b.Registry.Swap(backgroundCtx, latest, to)
			}
			return err
		}
	}},
	{"swaps but returns ErrChanged", "no swap is lost and ErrChanged means no effect", func(b *brokenRegistry) {
		var n atomic.Int64
		b.swap = func(ctx context.Context, from, to cluster.Record) error {
			err := b.Registry.Swap(ctx, from, to)
			if n.Add(1)%3 == 0 {
				err = cluster.ErrChanged
			}
			return err
		}
	}},
	{"ignores contexts", "calls end with their context", func(b *brokenRegistry) {
		b.load = func(context.Context) (cluster.Record, error) { return b.Registry.Load(backgroundCtx) }
	}},
	{"returns a different place each time", "every replica has a unique and stable place", func(b *brokenRegistry) {
		n := 0
		b.place = func() string {
			n++
			return fmt.Sprint(n)
		}
	}},
	{"returns the same place for all replicas", "every replica has a unique and stable place", func(b *brokenRegistry) {
		b.place = func() string { return "here" }
	}},
	{"reports a running replica as gone", "a running replica is neither gone nor leaving", func(b *brokenRegistry) { b.alwaysGone = true }},
	{"is always leaving", "a running replica is neither gone nor leaving", func(b *brokenRegistry) { b.alwaysLeaving = true }},
	{"finds only itself", "Find returns all replicas with the port of the caller", func(b *brokenRegistry) {
		b.find = func(port string) []string { return []string{"10.0.0.1:" + port} }
	}},
	{"ignores the caller's port", "Find returns all replicas with the port of the caller", func(b *brokenRegistry) {
		b.find = func(string) []string { return []string{"10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"} }
	}},
}

func makeSwapNonAtomic(b *brokenRegistry) {
	b.swap = func(ctx context.Context, from, to cluster.Record) error {
		latest, err := b.Registry.Load(ctx)
		if err == nil && !latest.Equal(from) {
			return cluster.ErrChanged
		}
		time.Sleep(time.Millisecond)
		b.memory.SetRecord(to)
		return err
	}
}

// errorRecorder collects the errors of a case instead of failing the test.
type errorRecorder struct {
	testing.TB
	mu     sync.Mutex
	errors []string
}

func (h *errorRecorder) Errorf(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.errors = append(h.errors, fmt.Sprintf(format, args...))
}

func TestRun_RejectsBrokenRegistry(t *testing.T) {
	detects := map[string]bool{}
	for _, m := range registryDefects {
		detects[m.detectedBy] = true
		t.Run(m.name, func(t *testing.T) {
			i := slices.IndexFunc(contractCases, func(c contractCase) bool { return c.name == m.detectedBy })
			if i < 0 {
				t.Fatalf("no case is called %q", m.detectedBy)
			}
			h := &errorRecorder{TB: t}
			synctest.Test(t, func(t *testing.T) {
				contractCases[i].runIn(newCaseEnv(h, "/data", func(t testing.TB) (replicas []cluster.Registry) {
					for _, r := range openMemory(1, Link{Delay: time.Millisecond})(t) {
						b := &brokenRegistry{Registry: r, memory: r.(*Place).memory}
						m.addDefect(b)
						replicas = append(replicas, b)
					}
					return replicas
				}))
			})
			if len(h.errors) == 0 {
				t.Errorf("the case %q passes", m.detectedBy)
			}
			t.Logf("%.500s", strings.Join(h.errors, "\n"))
		})
	}
	for _, c := range contractCases {
		if !detects[c.name] {
			t.Errorf("no broken registry is rejected by the case %q, so it may be vacuous", c.name)
		}
	}
}
