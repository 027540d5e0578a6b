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
	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// election tracks the leaders among several replicas of a controller.
type election struct {
	t         testing.TB
	campaigns sync.WaitGroup

	mu             sync.Mutex
	locksOfLeaders map[string]*Lock
	lastToken      uint64 // the latest leader's token
	leaderCount    int
	leaseBroken    bool // an operator broke the lease, so two leaders may overlap briefly
}

// campaign runs a replica's client-go election repeatedly until ctx ends.
func (e *election) campaign(ctx context.Context, store Store, id string, d time.Duration) {
	lock := New(store, "controller", id)
	e.campaigns.Go(func() {
		for ctx.Err() == nil {
			leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
				Lock: lock, LeaseDuration: d, RenewDeadline: d * 2 / 3, RetryPeriod: d * 2 / 15, ReleaseOnCancel: true,
				Callbacks: leaderelection.LeaderCallbacks{
					OnStartedLeading: func(ctx context.Context) {
						e.recordStart(id, lock)
						<-ctx.Done()
					},
					OnStoppedLeading: func() { e.recordStop(id) },
				},
			})
		}
	})
}

func (e *election) recordStart(id string, l *Lock) {
	e.mu.Lock()
	defer e.mu.Unlock()
	g := l.Grant()
	for other, o := range e.locksOfLeaders {
		if o.Grant().Check() == nil && g.Check() == nil && !e.leaseBroken {
			e.t.Errorf("%s leads at the same time as %s (G1)", id, other)
		}
	}
	if g.Check() == nil && g.Token <= e.lastToken {
		e.t.Errorf("%s leads with token %d after %d (G2)", id, g.Token, e.lastToken)
	}
	e.lastToken = g.Token
	e.locksOfLeaders[id] = l
	e.leaderCount++
}

func (e *election) recordStop(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.locksOfLeaders, id)
}

func (e *election) setBroken(broken bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.leaseBroken = broken
}

// leader returns the ID of the only leader, or "".
func (e *election) leader() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	for id := range e.locksOfLeaders {
		if len(e.locksOfLeaders) == 1 {
			return id
		}
	}
	return ""
}

// connection is one replica's connection to the store, which the test can cut.
type connection struct {
	Store
	mu  sync.Mutex
	cut bool
}

func (l *connection) checkConnected() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut {
		return lease.ErrUnavailable
	}
	return nil
}

func (l *connection) setCut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = cut
}

func (l *connection) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if err := l.checkConnected(); err != nil {
		return lease.Grant{}, err
	}
	return l.Store.Acquire(ctx, name, owner, ttl)
}

func (l *connection) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if err := l.checkConnected(); err != nil {
		return lease.Grant{}, err
	}
	return l.Store.Renew(ctx, g, ttl)
}

func (l *connection) Get(ctx context.Context, name string) (lease.Record, error) {
	if err := l.checkConnected(); err != nil {
		return lease.Record{}, err
	}
	return l.Store.Get(ctx, name)
}

func (l *connection) Release(ctx context.Context, g lease.Grant) error {
	return errors.Join(l.checkConnected(), l.Store.Release(ctx, g)) // the release is executed, but the response is lost
}

const leaseDuration = 15 * time.Second

// client-go's leader election in virtual time: a leader keeps leading, and is replaced when it stops, is cut off,
// or has its lease broken.
func TestLock_Elects(t *testing.T) { // G1, G2
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		e := &election{t: t, locksOfLeaders: map[string]*Lock{}}
		connections, leave := map[string]*connection{}, map[string]context.CancelFunc{}
		for i := range 3 {
			ctx, cancel := context.WithCancel(t.Context())
			id := fmt.Sprint("replica-", i)
			connections[id], leave[id] = &connection{Store: store}, cancel
			e.campaign(ctx, connections[id], id, leaseDuration)
		}
		next := func(within time.Duration, not string) string {
			t.Helper()
			for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
				if id := e.leader(); id != "" && id != not {
					return id
				}
				if time.Since(began) > within {
					t.Fatalf("no leader after %v", within)
				}
			}
		}
		first := next(time.Second, "")
		time.Sleep(24 * time.Hour)
		if id := e.leader(); id != first || e.leaderCount != 1 {
			t.Fatalf("%q leads after a day, and there were %d terms, want %q all the time", id, e.leaderCount, first)
		}

		connections[first].setCut(true)
		second := next(leaseDuration+5*time.Second, first)
		connections[first].setCut(false)

		e.setBroken(true)
		if _, err := store.Break(t.Context(), "controller"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		e.setBroken(false)
		third := next(time.Second, second)

		leave[third]()
		fourth := next(5*time.Second, third)
		t.Logf("leaders: %s, %s, %s, %s", first, second, third, fourth)
		for _, cancel := range leave {
			cancel()
		}
		e.campaigns.Wait()
		if _, err := store.Get(t.Context(), "controller"); !errors.Is(err, lease.ErrNotFound) {
			t.Errorf("the lease was not released: %v", err)
		}
	})
}

// On a real node, each of three replicas leads in turn.
func TestLock_OnANode(t *testing.T) {
	n, err := raftlease.Open(raftlease.Config{ID: "a", Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: raftlease.Alone()})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	e := &election{t: t, locksOfLeaders: map[string]*Lock{}}
	leave := map[string]context.CancelFunc{}
	for i := range 3 {
		ctx, cancel := context.WithCancel(t.Context())
		id := fmt.Sprint("replica-", i)
		leave[id] = cancel
		e.campaign(ctx, n, id, leaseDuration)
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
	e.campaigns.Wait()
}

// slowStore delays the responses to acquires, and can drop one release.
type slowStore struct {
	Store
	delay       time.Duration
	dropRelease bool
}

func (s *slowStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	g, err := s.Store.Acquire(ctx, name, owner, ttl)
	time.Sleep(s.delay)
	return g, err
}

func (s *slowStore) Release(ctx context.Context, g lease.Grant) error {
	if s.dropRelease {
		s.dropRelease = false
		return lease.ErrUnknownOutcome
	}
	return s.Store.Release(ctx, g)
}

func TestLock_RejectsSlowResponsesAndReleasedTokens(t *testing.T) { // G3, rule 15
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		s := &slowStore{Store: store, delay: 2 * time.Second}
		l := New(s, "controller", "a")
		mine := resourcelock.LeaderElectionRecord{HolderIdentity: "a", LeaseDurationSeconds: 15}
		if err := l.Create(t.Context(), mine); err == nil {
			t.Error("accepted a response that took 2 s of 15, although the elector measures the lease from the response")
		}
		if err := l.Update(t.Context(), mine); err != nil {
			t.Errorf("retry: %v", err)
		}
		first := l.Grant().Token
		s.delay, s.dropRelease = 0, true
		if err := l.Update(t.Context(), resourcelock.LeaderElectionRecord{}); !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("release: %v", err)
		}
		if err := l.Create(t.Context(), mine); err == nil || l.Grant().Token != 0 {
			t.Error("leads with a token whose release may still be executed")
		}
		if err := l.Create(t.Context(), mine); err != nil || l.Grant().Token <= first {
			t.Errorf("leads with token %d after %d, %v", l.Grant().Token, first, err)
		}
	})
}

func TestNew_KeepsNoMemoryOfTheCaller(t *testing.T) {
	var request borrow.Buffer
	l := New(memstore.New(), request.String("controller"), request.String("a"))
	request.Reuse()
	if l.Describe() != "raftlease/controller" || l.Identity() != "a" {
		t.Errorf("got %s with the identity %s, want raftlease/controller and a", l.Describe(), l.Identity())
	}
}
