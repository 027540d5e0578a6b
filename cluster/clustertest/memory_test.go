package clustertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

var backgroundCtx = context.Background()

// openMemory returns an open function for Run. It creates three replicas whose network conditions are l.
func openMemory(seed uint64, l Link) func(t testing.TB) []cluster.Registry {
	return func(testing.TB) (replicas []cluster.Registry) {
		m := NewMemory(seed)
		for _, host := range []string{"10.0.0.1", "10.0.0.2", "fd00::3"} {
			p := m.Start(host)
			p.SetLink(l)
			replicas = append(replicas, p)
		}
		return replicas
	}
}

func TestMemory(t *testing.T) { Run(t, "/data", openMemory(1, Link{})) }

func TestMemory_WithLinksThatDelayAndLose(t *testing.T) {
	for _, c := range contractCases {
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(6) {
				synctest.Test(t, func(t *testing.T) {
					c.runIn(newCaseEnv(t, "/data", openMemory(seed, Link{Delay: 20 * time.Millisecond, Lose: 0.1})))
				})
			}
		})
	}
}

func TestMemory_IsDeterministicPerSeed(t *testing.T) {
	run := func(seed uint64) (events []string) {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			r := openMemory(seed, Link{Delay: time.Second, Lose: 0.2})(t)
			for i := range 50 {
				ctx, cancel := context.WithTimeout(backgroundCtx, 5*time.Second)
				_, err := r[i%3].Load(ctx)
				cancel()
				events = append(events, fmt.Sprint(time.Since(begun), err))
			}
		})
		return events
	}
	if a, b := run(1), run(1); !slices.Equal(a, b) {
		t.Errorf("one seed produced\n%q and\n%q", a, b)
	}
	if slices.Equal(run(1), run(2)) {
		t.Errorf("two seeds produced the same events")
	}
}

func TestMemory_SwapInFlightMayArriveLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := 0
		for seed := range uint64(50) {
			m := NewMemory(seed)
			p := m.Start("a")
			p.SetLink(Link{Delay: time.Minute})
			ctx, cancel := context.WithTimeout(backgroundCtx, time.Second)
			err := p.Swap(ctx, cluster.Record{}, newRecord("a"))
			cancel()
			before := m.Record()
			time.Sleep(time.Hour)
			if after := m.Record(); err != nil && before.Cluster == "" && after.Equal(newRecord("a")) {
				late++
			}
		}
		if late < 30 {
			t.Errorf("%d of 50 swaps that took up to a minute took effect after their caller had timed out", late)
		}
	})
}

func TestMemory_PlaceLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory(1)
		a, b, self := m.Start("a"), m.Start("b"), cluster.Replica{Address: "a:1"}
		place, _ := a.Place(backgroundCtx, self)
		gone := func(want bool) {
			t.Helper()
			if got, err := b.Gone(backgroundCtx, place); got != want || err != nil {
				t.Errorf("gone %v, error %v, want %v", got, err, want)
			}
		}
		leaving := func(want bool) {
			t.Helper()
			if got, err := a.Leaving(backgroundCtx, self); got != want || err != nil {
				t.Errorf("leaving %v, error %v, want %v", got, err, want)
			}
		}
		found := func(want ...string) {
			t.Helper()
			if got, err := b.Find(backgroundCtx, self); !slices.Equal(got, want) || err != nil {
				t.Errorf("found %q, error %v, want %q", got, err, want)
			}
		}
		leaving(false)
		a.Move("c")
		found("c:1", "b:1")
		a.SetLeaving(true)
		leaving(true)
		gone(false)
		a.End()
		gone(true)
		found("b:1")
		if again, _ := m.Start("a").Place(backgroundCtx, self); again == place {
			t.Errorf("a new disk is at the place %q of a lost one", place)
		}
		if _, err := b.Gone(backgroundCtx, "nowhere"); err == nil {
			t.Errorf("no error for an unknown place")
		}
	})
}

func TestMemory_CutPlaceWaitsForItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory(1)
		a, b := m.Start("a"), m.Start("b")
		a.SetLink(Link{Cut: true})
		begun := time.Now()
		ctx, cancel := context.WithTimeout(backgroundCtx, time.Minute)
		defer cancel()
		if _, err := a.Load(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) != time.Minute {
			t.Errorf("error %v after %v, want the context's after a minute", err, time.Since(begun))
		}
		if _, err := b.Load(backgroundCtx); err != nil {
			t.Errorf("another place: %v", err)
		}
		a.SetLink(Link{})
		if _, err := a.Load(backgroundCtx); err != nil {
			t.Errorf("after the cut: %v", err)
		}
	})
}

func TestMemory_SetRecordOverwrites(t *testing.T) {
	m := NewMemory(1)
	p := m.Start("a")
	if err := p.Swap(backgroundCtx, cluster.Record{}, newRecord("a")); err != nil {
		t.Fatal(err)
	}
	m.SetRecord(cluster.Record{})
	if got, err := p.Load(backgroundCtx); !got.Equal(cluster.Record{}) || err != nil {
		t.Errorf("got %+v, error %v, want no record", got, err)
	}
}
