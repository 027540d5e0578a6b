//go:build unix

package admission

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// throttled returns a line that holds up nobody but by t.
func throttled(t *Throttle) *Line {
	return &Line{first: make(chan struct{}, 1), paying: make(chan struct{}, 1), passes: 1 << 30, throttle: t}
}

// endless is a connection with a byte for every read.
type endless struct{ net.Conn }

func (endless) Read([]byte) (int, error) { return 1, nil }
func (endless) Close() error             { return nil }

// flood makes calls on n connections of l from different origins, each of which takes a turn, until the test ends.
func flood(t *testing.T, l *Line, n int) (calls *atomic.Int64) {
	return floodOf(t, n, func() *Paced { return client(l, nil) })
}

func floodOf(t *testing.T, n int, connect func() *Paced) (calls *atomic.Int64) {
	calls = new(atomic.Int64)
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	for range n {
		c := connect()
		t.Cleanup(func() { c.Close() })
		all.Go(func() {
			for t.Context().Err() == nil {
				time.Sleep(2 * turn)
				c.Call(true)
				calls.Add(1)
			}
		})
	}
	return calls
}

func client(l, holders *Line) *Paced {
	counted, _ := NewConns(1).Add(endless{}, "")
	return l.Pace(counted, holders)
}

// G8: only a late poll brings the rate, which lines then share evenly, and only for a time.
func TestThrottle_AfterALatePoll(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const second, free = int64(time.Second / throttleShare / callCost), int64(time.Second / (2 * turn))
		throttle := new(Throttle)
		many, few := flood(t, throttled(throttle), 40), flood(t, throttled(throttle), 5)
		next := func(late time.Duration, ofMany, ofFew int64) {
			t.Helper()
			(&Line{first: make(chan struct{}, 1), poller: &working{left: late}, throttle: throttle}).Wait()
			many.Store(0)
			few.Store(0)
			time.Sleep(engagedTime)
			if m, f := many.Load(), few.Load(); m < ofMany*8/10 || m > ofMany*12/10 || f < ofFew*8/10 || f > ofFew*12/10 {
				t.Errorf("after a poll of %v: %d and %d calls, want about %d and %d", late, m, f, ofMany, ofFew)
			}
		}
		next(prompt, 40*free, 5*free)
		next(2*prompt, second/2, second/2)
		next(0, 40*free, 5*free)
	})
}

// G8: a flood that waits for the rate holds up neither a first call nor one that was earned. A connection
// waits no longer once it turns out to be a holder's, or is closed.
func TestThrottle_WhoDoesNotWait(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for name, v := range map[string]struct {
		earned, calls int
		then          func(*Paced)
		waits         bool
	}{
		"first call":      {calls: 1},
		"third call":      {calls: 3, waits: true},
		"earned calls":    {earned: 5, calls: 6},
		"more than these": {earned: 5, calls: 7, waits: true},
		"holder":          {calls: 2, then: (*Paced).Prefer},
		"closed":          {calls: 2, then: func(c *Paced) { c.counted.Close() }},
	} {
		synctest.Test(t, func(t *testing.T) {
			throttle := new(Throttle)
			throttle.engage()
			l := throttled(throttle)
			flood(t, l, 400)
			c := client(l, throttled(throttle))
			flood(t, c.holders, 400)
			time.Sleep(10 * time.Millisecond)
			for range v.earned {
				c.Earn()
			}
			if v.earned > 0 {
				<-c.counted.excused // when it became a holder's
			}
			if v.then != nil {
				time.AfterFunc(5*time.Millisecond, func() { v.then(c) })
			}
			began := time.Now()
			for range v.calls {
				c.Call(false)
			}
			time.Sleep(2 * turn)
			_, _ = c.Read(make([]byte, 1))
			if took := time.Since(began); took > 100*time.Millisecond != v.waits {
				t.Errorf("%s: the next read took %v", name, took)
			}
		})
	}
}

// G8: one origin gets no more of the rate by opening more connections.
func TestThrottle_OriginsTakeTurns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		l, all := throttled(new(Throttle)), NewConns(100)
		l.throttle.engage()
		from := func(origin string) func() *Paced {
			return func() *Paced {
				counted, _ := all.Add(endless{}, origin)
				return l.Pace(counted, nil)
			}
		}
		many, few := floodOf(t, 64, from("a")), floodOf(t, 2, from("b"))
		if time.Sleep(engagedTime * 9 / 10); few.Load() < many.Load()/2 {
			t.Errorf("%d calls on 64 connections, and %d on 2 from elsewhere", many.Load(), few.Load())
		}
	})
}

// G8: a small debt does not wait until large ones are paid.
func TestThrottle_DebtsArePaidInParts(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		l := throttled(new(Throttle))
		l.throttle.engage()
		var large sync.WaitGroup
		for range 16 {
			large.Go(func() { l.pay(time.Second/32/throttleShare, time.Hour, make(chan struct{}, 1), nil) })
		}
		synctest.Wait()
		began := time.Now()
		l.pay(leastOwed, time.Hour, make(chan struct{}, 1), nil)
		small := time.Since(began)
		if large.Wait(); small > 40*time.Millisecond || time.Since(began) < time.Second/2-throttleSaved {
			t.Errorf("the small one took %v, and all %v", small, time.Since(began))
		}
	})
}

// G8: one costly call beside a flood does not hold up a holder's next renewal for longer than a lease lasts.
func TestThrottle_PausesEnd(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for holds, want := range map[bool]time.Duration{true: mostHoldsPause, false: mostPause} {
		synctest.Test(t, func(t *testing.T) {
			l := throttled(new(Throttle))
			l.throttle.since.Store(new(time.Now().Add(3 * time.Second)))
			flood(t, l, 500)
			time.Sleep(10 * time.Millisecond)
			c := client(l, nil)
			if holds {
				c.holders = l
			}
			c.Spend(mostOwed)
			began := time.Now()
			if c.Wait(); (time.Since(began) - want).Abs() > 5*time.Millisecond {
				t.Errorf("holds %v: waited for %v, want %v", holds, time.Since(began), want)
			}
		})
	}
}

// G8: first calls pass the throttle, so a line with a crowd rests for longer.
func TestThrottle_LineRests(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for _, c := range []struct {
		engaged bool
		others  int
		want    time.Duration
	}{{false, crowd, rest}, {true, crowd - 1, rest}, {true, crowd, longRest}} {
		synctest.Test(t, func(t *testing.T) {
			l := &Line{first: make(chan struct{}, 1), poller: &working{}, throttle: new(Throttle)}
			if c.engaged {
				l.throttle.engage()
			}
			l.first <- struct{}{}
			var all sync.WaitGroup
			for range 1 + c.others {
				all.Go(l.Wait)
			}
			synctest.Wait()
			began := time.Now()
			<-l.first
			if all.Wait(); time.Since(began) != c.want {
				t.Errorf("%+v: rested for %v", c, time.Since(began))
			}
		})
	}
}

// G8: a flood gets one rate, whether it passes for holders or not, and new members meet none.
func TestThrottle_OfAPort(t *testing.T) {
	arrivals, requests, holders := OpenLines()
	defer arrivals.Close()
	defer requests.Close()
	defer holders.Close()
	if arrivals.throttle != nil || requests.throttle == nil || requests.throttle != holders.throttle {
		t.Errorf("the throttles are %p, %p and %p", arrivals.throttle, requests.throttle, holders.throttle)
	}
}

// G8: a holder does not pay behind the strangers from its own address.
func TestThrottle_HolderBesideAFlood(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		throttle, all := new(Throttle), NewConns(500)
		throttle.engage()
		requests, holders := throttled(throttle), throttled(throttle)
		connect := func() *Paced {
			counted, _ := all.Add(endless{}, "a")
			return requests.Pace(counted, holders)
		}
		floodOf(t, 400, connect)
		time.Sleep(10 * time.Millisecond)
		c := connect()
		c.Prefer()
		<-c.counted.excused
		c.Spend(leastOwed)
		began := time.Now()
		if c.Wait(); time.Since(began) > mostHoldsPause/10 {
			t.Errorf("it waited for %v", time.Since(began))
		}
	})
}

func TestPaced_SaysWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := new(Throttle)
		throttle.engage()
		throttle.paid = time.Now()
		c := client(throttled(throttle), nil)
		c.Spend(mostOwed)
		go c.Wait()
		synctest.Wait()
		during := c.Waits()
		if time.Sleep(mostPause); !during || c.Waits() {
			t.Errorf("got %t during its pause and %t after", during, c.Waits())
		}
	})
}
