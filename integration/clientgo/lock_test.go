package clientgo

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
	_ "github.com/raftlease/raftlease/test/bubble"
)

// election is several replicas of a controller.
type election struct {
	t    testing.TB
	work sync.WaitGroup

	mu      sync.Mutex
	leading map[string]*Lock
	last    uint64 // token
	terms   int
	broken  bool // by an operator, so that two may lead for a moment
}

// campaign lets a replica elect with client-go until ctx ends, again and again.
func (e *election) campaign(ctx context.Context, store Store, id string, d time.Duration) {
	lock := New(store, "controller", id)
	e.work.Go(func() {
		for ctx.Err() == nil {
			leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
				Lock: lock, LeaseDuration: d, RenewDeadline: d * 2 / 3, RetryPeriod: d * 2 / 15, ReleaseOnCancel: true,
				Callbacks: leaderelection.LeaderCallbacks{
					OnStartedLeading: func(ctx context.Context) {
						e.begins(id, lock)
						<-ctx.Done()
					},
					OnStoppedLeading: func() { e.ends(id) },
				},
			})
		}
	})
}

func (e *election) begins(id string, l *Lock) {
	e.mu.Lock()
	defer e.mu.Unlock()
	g := l.Grant()
	for other, o := range e.leading {
		if o.Grant().Check() == nil && g.Check() == nil && !e.broken {
			e.t.Errorf("%s leads beside %s (G1)", id, other)
		}
	}
	if g.Check() == nil && g.Token <= e.last {
		e.t.Errorf("%s leads with token %d after %d (G2)", id, g.Token, e.last)
	}
	e.last = g.Token
	e.leading[id] = l
	e.terms++
}

func (e *election) ends(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.leading, id)
}

func (e *election) breaks(yes bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.broken = yes
}

// leader returns the only one that leads, or "".
func (e *election) leader() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	for id := range e.leading {
		if len(e.leading) == 1 {
			return id
		}
	}
	return ""
}

// line is one replica's way to the store.
type line struct {
	Store
	mu  sync.Mutex
	cut bool
}

func (l *line) up() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut {
		return lease.ErrUnavailable
	}
	return nil
}

func (l *line) sets(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = cut
}

func (l *line) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if err := l.up(); err != nil {
		return lease.Grant{}, err
	}
	return l.Store.Acquire(ctx, name, owner, ttl)
}

func (l *line) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if err := l.up(); err != nil {
		return lease.Grant{}, err
	}
	return l.Store.Renew(ctx, g, ttl)
}

func (l *line) Get(ctx context.Context, name string) (lease.Record, error) {
	if err := l.up(); err != nil {
		return lease.Record{}, err
	}
	return l.Store.Get(ctx, name)
}

func (l *line) Release(ctx context.Context, g lease.Grant) error {
	return errors.Join(l.up(), l.Store.Release(ctx, g)) // it is carried out, and the answer is lost
}

const duration = 15 * time.Second

// client-go's leader election in virtual time: a leader stays, and is followed when it leaves, is
// cut off, or has its lease broken.
func TestLock_Elects(t *testing.T) { // G1, G2
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		e := &election{t: t, leading: map[string]*Lock{}}
		lines, leave := map[string]*line{}, map[string]context.CancelFunc{}
		for i := range 3 {
			ctx, cancel := context.WithCancel(t.Context())
			id := fmt.Sprint("replica-", i)
			lines[id], leave[id] = &line{Store: store}, cancel
			e.campaign(ctx, lines[id], id, duration)
		}
		next := func(within time.Duration, not string) string {
			t.Helper()
			for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
				if id := e.leader(); id != "" && id != not {
					return id
				}
				if time.Since(began) > within {
					t.Fatalf("nobody leads after %v", within)
				}
			}
		}
		first := next(time.Second, "")
		time.Sleep(24 * time.Hour)
		if id := e.leader(); id != first || e.terms != 1 {
			t.Fatalf("%q leads after a day, and there were %d terms, want %q all the time", id, e.terms, first)
		}

		lines[first].sets(true)
		second := next(duration+5*time.Second, first)
		lines[first].sets(false)

		e.breaks(true)
		if _, err := store.Break(t.Context(), "controller"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		e.breaks(false)
		third := next(time.Second, second)

		leave[third]()
		fourth := next(5*time.Second, third)
		t.Logf("leaders: %s, %s, %s, %s", first, second, third, fourth)
		for _, cancel := range leave {
			cancel()
		}
		e.work.Wait()
		if _, err := store.Get(t.Context(), "controller"); !errors.Is(err, lease.ErrNotFound) {
			t.Errorf("the lease was not released: %v", err)
		}
	})
}

// The same on a real node.
func TestLock_OnANode(t *testing.T) {
	n, err := raftlease.Open(raftlease.Config{ID: "a", Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: raftlease.Alone()})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	e := &election{t: t, leading: map[string]*Lock{}}
	leave := map[string]context.CancelFunc{}
	for i := range 3 {
		ctx, cancel := context.WithCancel(t.Context())
		id := fmt.Sprint("replica-", i)
		leave[id] = cancel
		e.campaign(ctx, n, id, duration)
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(time.Minute); len(leave) > 0; <-tick.C {
		if id := e.leader(); leave[id] != nil {
			leave[id]()
			delete(leave, id)
		}
		if time.Now().After(end) {
			t.Fatalf("%d replicas have not led", len(leave))
		}
	}
	e.work.Wait()
}

// slow answers late, and forgets to release once.
type slow struct {
	Store
	late    time.Duration
	forgets bool
}

func (s *slow) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	g, err := s.Store.Acquire(ctx, name, owner, ttl)
	time.Sleep(s.late)
	return g, err
}

func (s *slow) Release(ctx context.Context, g lease.Grant) error {
	if s.forgets {
		s.forgets = false
		return lease.ErrUnknownOutcome
	}
	return s.Store.Release(ctx, g)
}

func TestLock_CountsFromTheRequestAndNeverTwice(t *testing.T) { // G3, rule 15
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		s := &slow{Store: store, late: 2 * time.Second}
		l := New(s, "controller", "a")
		mine := resourcelock.LeaderElectionRecord{HolderIdentity: "a", LeaseDurationSeconds: 15}
		if err := l.Create(t.Context(), mine); err == nil {
			t.Error("an answer that took 2 s of 15 is believed: the elector counts from there")
		}
		if err := l.Update(t.Context(), mine); err != nil {
			t.Errorf("asked again: %v", err)
		}
		first := l.Grant().Token
		s.late, s.forgets = 0, true
		if err := l.Update(t.Context(), resourcelock.LeaderElectionRecord{}); !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("release: %v", err)
		}
		if err := l.Create(t.Context(), mine); err == nil || l.Grant().Token != 0 {
			t.Error("leads with a token whose release may still be carried out")
		}
		if err := l.Create(t.Context(), mine); err != nil || l.Grant().Token <= first {
			t.Errorf("leads with token %d after %d, %v", l.Grant().Token, first, err)
		}
	})
}
