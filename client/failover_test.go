package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// testContext returns a context that ends after testTimeout.
func testContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(bg, testTimeout)
	t.Cleanup(cancel)
	return ctx
}

func TestClient_FailsOverToTheNextMember(t *testing.T) {
	const unreachable = "198.51.100.1:7000" // the test's Dial blocks for this address
	for name, first := range map[string]string{
		"when one is down":           addrOf("down"),
		"when one does not respond":  addrOf("paused"),
		"when one cannot be reached": unreachable,
	} {
		runWithNetwork(t, name, func(t *testNetwork) {
			t.listen("paused")
			m := startMemberOn(t, t.listen("a"), newStore(t))
			var dials atomic.Int64
			c := dial(t, client.Config{AttemptTimeout: 200 * time.Millisecond, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == first {
					dials.Add(1)
				}
				if addr == unreachable {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return t.network.Host("client").Dial(ctx, addr)
			}}, first, m.addr)
			c.DisableTracking()
			ctx := testContext(t)
			g, err := c.Acquire(ctx, "x", "a", time.Minute)
			if err != nil {
				t.Fatalf("acquire: %v", err)
			}
			earlierDials := dials.Load()
			if earlierDials == 0 {
				t.Fatal("the first member was not dialed")
			}
			if _, err := c.Renew(ctx, g, time.Minute); err != nil {
				t.Errorf("renew: %v", err)
			}
			if _, err := c.AcquireWait(ctx, "x", "a", time.Minute); err != nil {
				t.Errorf("wait: %v", err)
			}
			if err := c.Release(ctx, g); err != nil {
				t.Errorf("release: %v", err)
			}
			if n := dials.Load(); n != earlierDials {
				t.Errorf("the first member was dialed %d times, want %d: the other one responded", n, earlierDials)
			}
		})
	}
}

// A holder allows a fifth of its TTL for a renewal, which may be less than AttemptTimeout. Unresponsive members must
// not use up all of that time, and must not stay first in the member list.
func TestClient_CallsThatAreShorterThanAnAttempt(t *testing.T) {
	for _, silent := range []int{1, 3} {
		runWithNetwork(t, fmt.Sprint(silent, " silent"), func(t *testNetwork) {
			m := startMemberOn(t, t.listen("a"), newStore(t))
			var addrs []string
			for i := range silent {
				addrs = append(addrs, t.listen(fmt.Sprint("paused", i)).Addr().String())
			}
			c := dial(t, client.Config{AttemptTimeout: time.Hour, Dial: t.network.Host("client").Dial}, append(addrs, m.addr)...)
			for calls := 1; ; calls++ {
				ctx, cancel := context.WithTimeout(bg, 400*time.Millisecond)
				_, err := c.Acquire(ctx, "x", "a", time.Minute)
				cancel()
				if err == nil {
					return
				}
				if calls == silent {
					t.Fatalf("%d calls, the last: %v", calls, err)
				}
			}
		})
	}
}

func TestClient_FailsOverWhenAMemberDies(t *testing.T) {
	store := newStore(t)
	a, b := startMember(t, store), startMember(t, store)
	c := dial(t, client.Config{}, a.addr, b.addr)
	g, err := c.Acquire(testContext(t), "x", "a", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	a.stop(t)
	again, err := c.Acquire(testContext(t), "x", "a", time.Minute)
	if err != nil || again.Token != g.Token {
		t.Errorf("acquire at the other member: token %d, %v, want %d", again.Token, err, g.Token)
	}
}

// A waiting acquire has no attempt timeout, but must still detect that its member has died.
func TestClient_WaitFailsOver(t *testing.T) {
	store := newStore(t)
	queued := make(chan struct{}, 2)
	waits := func(m *member) {
		m.intercept = func(_ context.Context, verb string) error {
			if verb == "wait" {
				queued <- struct{}{}
			}
			return nil
		}
	}
	a, b := startMember(t, store, waits), startMember(t, store, waits)
	c := dial(t, client.Config{AttemptTimeout: time.Second}, a.addr, b.addr)
	held, err := store.Acquire(bg, "x", "holder", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		g, err := c.AcquireWait(testContext(t), "x", "waiter", time.Minute)
		if err == nil && g.Token <= held.Token {
			err = errors.New("the token did not rise")
		}
		done <- err
	}()
	<-queued
	a.stop(t)
	<-queued
	if err := store.Release(bg, held); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Errorf("wait: %v", err)
	}
}

// G6: a request that never left this process is reported as not executed.
func TestClient_NotSentIsUnavailable(t *testing.T) {
	for name, connect := range map[string]func(ctx context.Context) error{
		"refused": func(context.Context) error { return errors.New("connection refused") },
		"connect hangs": func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		},
		"cut during connect": func(ctx context.Context) error { return context.DeadlineExceeded },
	} {
		runWithNetwork(t, name, func(t *testNetwork) {
			c := dial(t, client.Config{Dial: func(ctx context.Context, _ string) (net.Conn, error) {
				return nil, connect(ctx)
			}}, "192.0.2.1:1", "192.0.2.2:1")
			ctx, cancel := context.WithTimeout(bg, 150*time.Millisecond)
			defer cancel()
			_, err := c.Acquire(ctx, "x", "a", time.Minute)
			if !errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrUnknownOutcome) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want ErrUnavailable and the ctx's end", err)
			}
		})
	}
}

// A watch has no attempt timeout, but connecting does.
func TestClient_WatchSkipsAnUnreachableMember(t *testing.T) {
	m := startMember(t, newStore(t))
	c := dial(t, client.Config{AttemptTimeout: memberDelay, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != m.addr {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	}}, "198.51.100.1:7000", m.addr)
	err := c.Watch(testContext(t), "", 0, func(lease.Event) error { return errStopTest })
	if err != errStopTest {
		t.Errorf("watch: %v", err)
	}
}

func TestClient_BacksOffWhenAllMembersAreUnreachable(t *testing.T) {
	synctest.Test(t, testBacksOffWhenAllMembersAreUnreachable)
}

func testBacksOffWhenAllMembersAreUnreachable(t *testing.T) {
	var dials atomic.Int64
	c := dial(t, client.Config{Dial: func(context.Context, string) (net.Conn, error) {
		dials.Add(1)
		return nil, errors.New("refused")
	}}, "192.0.2.1:1", "192.0.2.2:1")
	ctx, cancel := context.WithTimeout(bg, 200*time.Millisecond)
	defer cancel()
	if _, err := c.Get(ctx, "x"); !errors.Is(err, lease.ErrUnavailable) {
		t.Errorf("get: %v", err)
	}
	// The client pauses for at least 5 ms each time it has tried both members.
	if n := dials.Load(); n < 2 || n > 100 {
		t.Errorf("%d dials in 200ms, want both members tried, with pauses", n)
	}
}
