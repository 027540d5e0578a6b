package lease

import (
	"errors"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"pgregory.net/rapid"
)

const ttl = 10 * time.Second

// manualClock is a holder's clock that the test advances.
type manualClock struct {
	mu sync.Mutex
	at clock.Reading
}

func newManualClock() *manualClock {
	return &manualClock{at: clock.Reading{Boot: 20 * time.Minute, Wall: 56 * 365 * 24 * time.Hour}}
}

func (c *manualClock) Now() clock.Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

// advanceBootAndWall advances the boot clock and the wall clock by separate amounts.
func (c *manualClock) advanceBootAndWall(boot, wall time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at.Boot += boot
	c.at.Wall += wall
}

// advance advances both clocks by d.
func (c *manualClock) advance(d time.Duration) { c.advanceBootAndWall(d, d) }

func newGrantOnClock(c clock.Holder) Grant { return AnchorOn(c).Grant("x", "a", 7, ttl, 0) }

// assertLive checks that Check and Remaining both report g as live if want is true, and as expired otherwise.
func assertLive(t testing.TB, g Grant, want bool) {
	t.Helper()
	if err := g.Check(); (err == nil) != want {
		t.Errorf("check: %v, want live: %v (G4)", err, want)
	} else if err != nil {
		var l *LostError
		if !errors.As(err, &l) || *l != (LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: ReasonExpired}) {
			t.Errorf("check: %#v, want a *LostError of the grant that says expired", err)
		}
	}
	if r := g.Remaining(); (r > 0) != want || r < 0 {
		t.Errorf("%v remain, want live: %v", r, want)
	}
}

// G4: the grant ends exactly ttl·(1-drift) after the send time.
func TestGrant_EndsAtTheShorterTTL(t *testing.T) {
	c := newManualClock()
	g := newGrantOnClock(c)
	if r := g.Remaining(); r != 9990*time.Millisecond {
		t.Errorf("%v remain of 10s, want 9.99s", r)
	}
	c.advance(9990*time.Millisecond - 1)
	assertLive(t, g, true)
	if r := g.Remaining(); r != 1 {
		t.Errorf("%v remain, want 1ns", r)
	}
	c.advance(1)
	assertLive(t, g, false)
	c.advance(time.Hour)
	assertLive(t, g, false)
}

// G4: the deadline follows the boot clock or the wall clock, whichever shows more elapsed time.
func TestGrant_ClocksThatJump(t *testing.T) {
	for _, c := range []struct {
		name       string
		boot, wall time.Duration
		live       bool
	}{
		{"the machine was suspended for an hour", time.Hour, time.Hour, false},
		{"suspended, and the wall clock was set back an hour", time.Hour, 0, false},
		{"the wall clock was set forward an hour", 0, time.Hour, false},
		{"the wall clock was set back an hour", 0, -time.Hour, true},
		{"set back an hour, and nearly the ttl passed", 9 * time.Second, 9*time.Second - time.Hour, true},
		{"set back an hour, and the ttl passed", ttl, ttl - time.Hour, false},
		{"the boot clock stands still", 0, ttl, false},
		{"a little of each", 5 * time.Second, 6 * time.Second, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			clk := newManualClock()
			g := newGrantOnClock(clk)
			assertLive(t, g, true)
			clk.advanceBootAndWall(c.boot, c.wall)
			assertLive(t, g, c.live)
		})
	}
}

// A lost grant stays lost in every copy, even if the clock is corrected.
func TestGrant_LossIsFinal(t *testing.T) {
	c := newManualClock()
	g := newGrantOnClock(c)
	other, short := g, g.WithMargin(time.Second)
	c.advanceBootAndWall(time.Second, time.Hour)
	assertLive(t, g, false)
	c.advanceBootAndWall(0, -2*time.Hour)
	for _, copied := range []Grant{g, other, short, g.WithMargin(0)} {
		assertLive(t, copied, false)
	}
}

// A jump that is undone before any copy of the grant reads the clock has no effect.
func TestGrant_WallClockSetForwardAndBackUnseen(t *testing.T) {
	c := newManualClock()
	g := newGrantOnClock(c)
	c.advanceBootAndWall(0, time.Hour)
	c.advanceBootAndWall(time.Second, time.Second-time.Hour)
	assertLive(t, g, true)
}

// Every request has its own send time. A renewed grant outlives the original grant, and the original still expires.
func TestGrant_EveryAttemptHasItsOwnSendTime(t *testing.T) {
	c := newManualClock()
	first := newGrantOnClock(c)
	c.advance(6 * time.Second)
	anchor := AnchorOn(c) // the request is sent here
	c.advance(5 * time.Second)
	renewed := anchor.Grant("x", "a", 7, ttl, 0) // the response arrives here
	assertLive(t, first, false)
	assertLive(t, renewed, true)
	if got, want := renewed.Remaining(), Shorter(ttl)-5*time.Second; got != want {
		t.Errorf("%v remain, want %v: measured from the send time", got, want)
	}
	if got := anchor.Elapsed(); got != 5*time.Second {
		t.Errorf("elapsed %v since the anchor, want 5s", got)
	}
	c.advance(5 * time.Second)
	assertLive(t, renewed, false)
	late := anchor.Grant("x", "a", 7, ttl, 0) // a response that arrives after the deadline
	assertLive(t, late, false)
}

func TestGrant_QueueTimeDoesNotUseUpTheTTL(t *testing.T) {
	c := newManualClock()
	anchor := AnchorOn(c)
	c.advance(time.Hour)
	g := anchor.Grant("x", "a", 7, ttl, time.Hour)
	// The hour in the queue was measured on the store's clock, which may run fast, so the drift is subtracted.
	if got, want := g.Remaining(), Shorter(ttl)-3600*time.Millisecond; got != want {
		t.Errorf("%v remain after an hour of waiting, want %v", got, want)
	}
	if got, want := anchor.Grant("x", "a", 7, ttl, -time.Hour).Remaining(), time.Duration(0); got != want {
		t.Errorf("%v remain after a negative wait, want %v", got, want)
	}
	if got := AnchorOn(c).Grant("x", "a", 7, ttl, -time.Hour).Remaining(); got != Shorter(ttl) {
		t.Errorf("%v remain, want a negative wait to count as zero", got)
	}
}

func TestGrant_WithMargin(t *testing.T) {
	c := newManualClock()
	g := newGrantOnClock(c)
	early := g.WithMargin(2 * time.Second)
	if got, want := early.Remaining(), g.Remaining()-2*time.Second; got != want {
		t.Errorf("%v remain with a margin of 2s, want %v", got, want)
	}
	for _, none := range []time.Duration{0, -time.Second, math.MinInt64} {
		if got := g.WithMargin(none).Remaining(); got != g.Remaining() {
			t.Errorf("margin %v: %v remain, want %v", none, got, g.Remaining())
		}
	}
	if twice := early.WithMargin(time.Second).Remaining(); twice != g.Remaining()-3*time.Second {
		t.Errorf("%v remain with margins of 2s and 1s, want 3s less", twice)
	}
	assertLive(t, g.WithMargin(time.Minute), false)
	assertLive(t, g, true) // WithMargin does not modify g
	c.advance(8 * time.Second)
	assertLive(t, early, false)
	assertLive(t, g, true)
}

func TestGrant_Deadline(t *testing.T) {
	c := newManualClock()
	g := newGrantOnClock(c)
	for _, passed := range []time.Duration{0, 4 * time.Second, time.Hour} {
		c.advance(passed)
		before := time.Now()
		d := g.Deadline()
		after := time.Now()
		left := Shorter(ttl) - c.Now().Since(newManualClock().Now())
		if d.Before(before.Add(left)) || d.After(after.Add(left)) {
			t.Errorf("deadline in %v, want in %v", d.Sub(before), left)
		}
	}
}

func TestGrant_LiteralHasNoDeadline(t *testing.T) {
	g := Grant{Name: "x", Owner: "a", Token: 7}
	assertLive(t, g, false)
	assertLive(t, g.WithMargin(time.Second), false)
	if d := g.Deadline(); !d.IsZero() {
		t.Errorf("deadline %v, want the zero time", d)
	}
}

func TestGrant_OnTheSystemClock(t *testing.T) {
	before := time.Now()
	a := NewAnchor()
	g := a.Grant("x", "a", 7, time.Hour, 0)
	assertLive(t, g, true)
	// The anchor is newer than the variable before, which gives an upper bound for its elapsed time.
	if e := a.Elapsed(); e < 0 || e > time.Since(before)+time.Minute {
		t.Errorf("elapsed %v", e)
	}
}

func TestGrant_ConcurrentUse(t *testing.T) {
	c := newManualClock()
	g := newGrantOnClock(c)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			lost := false
			for range 1000 {
				c.advanceBootAndWall(10*time.Millisecond, 0)
				err := g.WithMargin(time.Millisecond).Check()
				if lost && err == nil {
					t.Error("a lost grant is live again (G4)")
				}
				lost = err != nil
				g.Remaining()
			}
		})
	}
	all.Wait()
	assertLive(t, g, false)
}

// Whatever the clocks do, the remaining time never grows and a loss is final. The grant is lost as soon as either
// clock has advanced by the TTL.
func TestGrant_NeverRevivesUnderRandomClocks(t *testing.T) {
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		c := newManualClock()
		start := c.Now()
		length := time.Duration(rapid.Int64Range(1, int64(time.Minute)).Draw(t, "ttl"))
		g := AnchorOn(c).Grant("x", "a", 7, length, 0)
		before, lost := g.Remaining(), g.Check() != nil
		step := rapid.Int64Range(-int64(time.Minute), int64(time.Minute))
		for range rapid.IntRange(1, 50).Draw(t, "looks") {
			c.advanceBootAndWall(time.Duration(max(step.Draw(t, "boot"), 0)), time.Duration(step.Draw(t, "wall")))
			remaining, err := g.Remaining(), g.Check()
			if remaining > before {
				t.Fatalf("%v remain after %v", remaining, before)
			}
			if lost && err == nil {
				t.Fatal("a lost grant is live again")
			}
			if (remaining == 0) != (err != nil) {
				t.Fatalf("%v remain and check says %v", remaining, err)
			}
			now := c.Now()
			if err == nil && (now.Boot-start.Boot >= Shorter(length) || now.Wall-start.Wall >= Shorter(length)) {
				t.Fatalf("live at %+v, with a TTL of %v from %+v", now, length, start)
			}
			before, lost = remaining, err != nil
		}
	})
}

func TestShorterLonger(t *testing.T) {
	for _, c := range []struct{ d, shorter, longer time.Duration }{
		{0, 0, 0},
		{time.Second, 999 * time.Millisecond, 1001 * time.Millisecond},
		{15 * time.Second, 14985 * time.Millisecond, 15015 * time.Millisecond},
		{24 * time.Hour, 24*time.Hour - 86400*time.Millisecond, 24*time.Hour + 86400*time.Millisecond},
		{-time.Second, -999 * time.Millisecond, -1001 * time.Millisecond},
	} {
		if s, l := Shorter(c.d), Longer(c.d); s != c.shorter || l != c.longer {
			t.Errorf("%v: shorter %v, longer %v, want %v, %v", c.d, s, l, c.shorter, c.longer)
		}
	}
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		d := time.Duration(rapid.Int64Range(0, math.MaxInt64).Draw(t, "d"))
		if s := Shorter(d); s < 0 || s > d {
			t.Errorf("%d: shorter %d", d, s)
		}
		if l := Longer(d); l < d {
			t.Errorf("%d: longer %d", d, l)
		}
	})
}
