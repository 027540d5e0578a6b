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
	_ "github.com/raftlease/raftlease/test/bubble"
)

// broken is a registry in which some calls do something else.
type broken struct {
	cluster.Registry
	in      *Memory
	load    func(ctx context.Context) (cluster.Record, error)
	swap    func(ctx context.Context, from, to cluster.Record) error
	find    func(port string) []string
	place   func() string
	gone    bool
	leaving bool
}

func (b *broken) Load(ctx context.Context) (cluster.Record, error) {
	if b.load != nil {
		return b.load(ctx)
	}
	return b.Registry.Load(ctx)
}

func (b *broken) Swap(ctx context.Context, from, to cluster.Record) error {
	if b.swap != nil {
		return b.swap(ctx, from, to)
	}
	return b.Registry.Swap(ctx, from, to)
}

func (b *broken) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	if b.find != nil {
		_, port, err := net.SplitHostPort(self.Address)
		return b.find(port), err
	}
	return b.Registry.Find(ctx, self)
}

func (b *broken) Place(ctx context.Context, self cluster.Replica) (string, error) {
	if b.place != nil {
		return b.place(), nil
	}
	return b.Registry.Place(ctx, self)
}

func (b *broken) Gone(ctx context.Context, place string) (bool, error) {
	gone, err := b.Registry.Gone(ctx, place)
	return gone || b.gone, err
}

func (b *broken) Leaving(ctx context.Context, self cluster.Replica) (bool, error) {
	leaving, err := b.Registry.Leaving(ctx, self)
	return leaving || b.leaving, err
}

// changed lets a registry alter the record that it is to write.
func changed(change func(r *cluster.Record)) func(b *broken) {
	return func(b *broken) {
		b.swap = func(ctx context.Context, from, to cluster.Record) error {
			to = clone(to)
			change(&to)
			return b.Registry.Swap(ctx, from, to)
		}
	}
}

// mutants are registries with one thing broken, by the case that must say so.
var mutants = []struct {
	name, killer string
	breakIt      func(b *broken)
}{
	{"has a record from the start", "there is no record before the first swap", func(b *broken) {
		b.load = func(context.Context) (cluster.Record, error) { return formed("x"), nil }
	}},
	{"caches the record", "every replica sees a swap at once", func(b *broken) {
		var once sync.Once
		var r cluster.Record
		b.load = func(ctx context.Context) (cluster.Record, error) {
			once.Do(func() { r, _ = b.Registry.Load(ctx) })
			return r, nil
		}
	}},
	{"keeps one set of voters", "a record is read as it was written", changed(func(r *cluster.Record) {
		r.Voters = r.Voters[:min(1, len(r.Voters))]
	})},
	{"drops Origin", "a record is read as it was written", changed(func(r *cluster.Record) { r.Origin = "" })},
	{"drops Change", "a record is read as it was written", changed(func(r *cluster.Record) { r.Change = 0 })},
	{"keeps the ttl in seconds", "a record is read as it was written", changed(func(r *cluster.Record) { r.TTL = r.TTL.Truncate(time.Second) })},
	{"keeps numbers as JavaScript does", "a record is read as it was written", changed(func(r *cluster.Record) { r.Term = min(r.Term, 1<<53) })},
	{"compares less than the record", "a swap from a stale record changes nothing", func(b *broken) {
		b.swap = func(ctx context.Context, from, to cluster.Record) error {
			latest, _ := b.Registry.Load(ctx)
			if latest.Cluster == from.Cluster && latest.Generation == from.Generation && latest.Term == from.Term {
				from = latest
			}
			return b.Registry.Swap(ctx, from, to)
		}
	}},
	{"looks and then writes", "exactly one of several concurrent first swaps succeeds", lookThenWrite},
	{"looks and then writes, later", "no swap is lost and ErrChanged means no effect", lookThenWrite},
	{"repeats by itself what may have been done", "a swap with an unknown outcome is safe to retry", func(b *broken) {
		b.swap = func(ctx context.Context, from, to cluster.Record) error {
			err := b.Registry.Swap(ctx, from, to)
			if err != nil && !errors.Is(err, cluster.ErrChanged) {
				latest, _ := b.Registry.Load(bg)
				to.Voters = append(slices.Clone(latest.Voters), to.Voters[0][len(to.Voters[0])-1:])
				b.Registry.Swap(bg, latest, to)
			}
			return err
		}
	}},
	{"does a swap and says ErrChanged", "no swap is lost and ErrChanged means no effect", func(b *broken) {
		var n atomic.Int64
		b.swap = func(ctx context.Context, from, to cluster.Record) error {
			err := b.Registry.Swap(ctx, from, to)
			if n.Add(1)%3 == 0 {
				err = cluster.ErrChanged
			}
			return err
		}
	}},
	{"is deaf to contexts", "calls end with their context", func(b *broken) {
		b.load = func(context.Context) (cluster.Record, error) { return b.Registry.Load(bg) }
	}},
	{"is at another place each time", "every replica has a unique and stable place", func(b *broken) {
		n := 0
		b.place = func() string { n++; return fmt.Sprint(n) }
	}},
	{"is at the place of the others", "every replica has a unique and stable place", func(b *broken) {
		b.place = func() string { return "here" }
	}},
	{"takes the living for gone", "a running replica is neither gone nor leaving", func(b *broken) { b.gone = true }},
	{"is always leaving", "a running replica is neither gone nor leaving", func(b *broken) { b.leaving = true }},
	{"finds only itself", "Find returns all replicas with the port of the caller", func(b *broken) {
		b.find = func(port string) []string { return []string{"10.0.0.1:" + port} }
	}},
	{"has a port of its own", "Find returns all replicas with the port of the caller", func(b *broken) {
		b.find = func(string) []string { return []string{"10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"} }
	}},
}

func lookThenWrite(b *broken) {
	b.swap = func(ctx context.Context, from, to cluster.Record) error {
		latest, err := b.Registry.Load(ctx)
		if err == nil && !latest.Equal(from) {
			return cluster.ErrChanged
		}
		time.Sleep(time.Millisecond)
		b.in.SetRecord(to)
		return err
	}
}

// heard keeps the errors of a case.
type heard struct {
	testing.TB
	mu     sync.Mutex
	errors []string
}

func (h *heard) Errorf(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.errors = append(h.errors, fmt.Sprintf(format, args...))
}

func TestRun_RejectsABrokenRegistry(t *testing.T) {
	killers := map[string]bool{}
	for _, m := range mutants {
		killers[m.killer] = true
		t.Run(m.name, func(t *testing.T) {
			i := slices.IndexFunc(cases, func(c one) bool { return c.name == m.killer })
			if i < 0 {
				t.Fatalf("no case is called %q", m.killer)
			}
			h := &heard{TB: t}
			synctest.Test(t, func(t *testing.T) {
				cases[i].on(newEnv(h, "/data", func(t testing.TB) (replicas []cluster.Registry) {
					for _, r := range inMemory(1, Link{Delay: time.Millisecond})(t) {
						b := &broken{Registry: r, in: r.(*Place).memory}
						m.breakIt(b)
						replicas = append(replicas, b)
					}
					return replicas
				}))
			})
			if len(h.errors) == 0 {
				t.Errorf("the case %q passes", m.killer)
			}
			t.Logf("%.500s", strings.Join(h.errors, "\n"))
		})
	}
	for _, c := range cases {
		if !killers[c.name] {
			t.Errorf("no broken registry is rejected by the case %q: it may say nothing", c.name)
		}
	}
}
