package clock

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

// clockPair is a monotonic and a raw clock that a test advances.
type clockPair struct {
	monotonic, raw time.Duration
	rawReads       int
	readTime       func() time.Duration // how much time passes before each reading; nil means none
}

func (p *clockPair) advance(monotonic, raw time.Duration) {
	p.monotonic += monotonic
	p.raw += raw
}

func (p *clockPair) read(clock *time.Duration) time.Duration {
	if p.readTime != nil {
		d := p.readTime()
		p.advance(d, d)
	}
	return *clock
}

func (p *clockPair) slower() Granter {
	return Slower(func() time.Duration { return p.read(&p.monotonic) }, func() (time.Duration, bool) {
		p.rawReads++
		return p.read(&p.raw), true
	})
}

// Rule 32: time that a clock has lost earlier does not let it run fast later.
func TestSlower_TakesTheShorterTimeOfEachInterval(t *testing.T) {
	p := clockPair{raw: time.Hour}
	now := p.slower()
	for _, step := range [][2]time.Duration{{12, 12}, {1100, 1200}, {13, 12}, {1300, 1200}, {11, 12}, {12, 3600}, {12, 12}} {
		before := now()
		p.advance(step[0]*time.Second, step[1]*time.Second)
		if got, want := now()-before, min(step[0], step[1])*time.Second; got != want {
			t.Errorf("%d s monotonic and %d s raw count as %v, want %v", step[0], step[1], got, want)
		}
	}
}

// G3: no interval is longer than on the monotonic clock, whatever the raw clock does, or longer than on a sound raw clock.
func TestSlower_IsNeverFast(t *testing.T) {
	const unnoticedSlew = 2 * rawReadInterval / 9 // at both ends of an interval
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		var p clockPair
		type reading struct{ got, monotonic, raw time.Duration }
		now, brokenRaw := p.slower(), rapid.Bool().Draw(t, "broken raw clock")
		readings := []reading{{got: now()}}
		for range 50 {
			d := time.Duration(rapid.IntRange(0, 10_000_000).Draw(t, "µs")) * time.Microsecond
			p.advance(d+d*time.Duration(rapid.IntRange(-10, 10).Draw(t, "slew in %"))/100, d)
			if brokenRaw {
				p.raw += time.Duration(rapid.IntRange(-60, 60).Draw(t, "jump")) * time.Second
			}
			got := now()
			for _, r := range readings {
				elapsed := got - r.got
				if elapsed < 0 || elapsed > p.monotonic-r.monotonic || (!brokenRaw && elapsed > p.raw-r.raw+unnoticedSlew) {
					t.Fatalf("%v passed in %v monotonic and %v raw", elapsed, p.monotonic-r.monotonic, p.raw-r.raw)
				}
			}
			readings = append(readings, reading{got, p.monotonic, p.raw})
		}
	})
}

// G9: a busy leader that is often preempted loses no time, and seldom pays for the raw clock.
func TestSlower_UnderLoad(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	p := clockPair{readTime: func() time.Duration {
		if random.IntN(200) == 0 {
			return 50 * time.Millisecond
		}
		return time.Duration(random.IntN(5000))
	}}
	const calls = 200_000
	now := p.slower()
	for range calls {
		if got := now(); p.monotonic-got > maxRawReadTime {
			t.Fatalf("lost %v in %v", p.monotonic-got, p.monotonic)
		}
	}
	if p.rawReads > calls/50 {
		t.Errorf("%d readings of the raw clock in %d calls", p.rawReads, calls)
	}
}

func TestSlower_InterruptedReadingHidesNoSlew(t *testing.T) {
	var p clockPair
	now := p.slower()
	now()
	p.advance(13*time.Second, 12*time.Second)
	reads := 0
	p.readTime = func() time.Duration {
		reads++
		if reads == 2 { // just before the raw clock is read
			return time.Second
		}
		return 0
	}
	if got := now(); got != p.raw {
		t.Errorf("%v, want %v", got, p.raw)
	}
}

func TestSlower_WithoutARawClock(t *testing.T) {
	var monotonic time.Duration
	now := Slower(func() time.Duration { return monotonic }, func() (time.Duration, bool) { return 0, false })
	for ; monotonic < time.Hour; monotonic += time.Minute {
		if got := now(); got != monotonic {
			t.Fatalf("%v, want %v", got, monotonic)
		}
	}
}

func TestMonotonic_FollowsTheRawClockInRealTime(t *testing.T) {
	start := time.Now()
	now := monotonicWith(func() (time.Duration, bool) { return time.Since(start) / 10, true })
	first := now()
	for began := time.Now(); time.Since(began) < 20*time.Millisecond; {
	}
	if got, total := now()-first, time.Since(start); got > total/2 {
		t.Errorf("%v passed in %v, want a tenth of that", got, total)
	}
}

func TestMonotonic_CreatedOutsideTheBubble(t *testing.T) {
	now := Monotonic()
	now()
	synctest.Test(t, func(t *testing.T) {
		before := now()
		time.Sleep(time.Hour)
		if got := now() - before; got != time.Hour {
			t.Errorf("%v passed, want 1h", got)
		}
	})
}

func BenchmarkMonotonic(b *testing.B) {
	now := Monotonic()
	for b.Loop() {
		now()
	}
}
