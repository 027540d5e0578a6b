package lag

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
)

const ms = time.Millisecond

// withMeter calls f with a running meter whose probes take delay.
func withMeter(t *testing.T, f func(m *Meter, delay *atomic.Int64)) {
	synctest.Test(t, func(t *testing.T) {
		var delay atomic.Int64
		m := New(func() { time.Sleep(time.Duration(delay.Load())) })
		go m.Run(t.Context())
		time.Sleep(time.Second + ms)
		f(m, &delay)
	})
}

func TestMeter_SuddenLoad(t *testing.T) {
	withMeter(t, func(m *Meter, delay *atomic.Int64) {
		if m.Extra() != 0 {
			t.Errorf("an idle process adds %v", m.Extra())
		}
		delay.Store(int64(800 * ms))
		time.Sleep(clock.UntilTick(probeInterval) + 201*ms)
		if got := m.Extra(); got < time.Second {
			t.Errorf("adds %v before the first probe has returned", got)
		}
		if got := m.Allowance(0); got != 8*800*ms {
			t.Errorf("allows %v under load", got)
		}
		time.Sleep(2 * time.Second)
		delay.Store(0)
		if got := m.Allowance(0); got != 0 {
			t.Errorf("allows %v right after the load", got)
		}
		time.Sleep(10 * time.Second)
		if m.Delay() != 800*ms || m.Extra() != 5900*ms {
			t.Errorf("between two bursts: delay %v, extra %v", m.Delay(), m.Extra())
		}
		time.Sleep(21 * time.Second)
		if m.Delay() != 0 || m.Extra() != 0 {
			t.Errorf("after the load: delay %v, extra %v", m.Delay(), m.Extra())
		}
	})
}

func TestMeter_OnePauseIsForgotten(t *testing.T) {
	withMeter(t, func(m *Meter, delay *atomic.Int64) {
		delay.Store(int64(5 * time.Second))
		time.Sleep(time.Second)
		delay.Store(0)
		time.Sleep(6500 * ms)
		if m.Delay() != 0 || m.Extra() != 0 {
			t.Errorf("delay %v, extra %v", m.Delay(), m.Extra())
		}
	})
}

func TestMeter_SlowPeer(t *testing.T) {
	withMeter(t, func(m *Meter, _ *atomic.Int64) {
		m.Observe("slow", time.Second)
		if m.Extra() != 0 {
			t.Errorf("one slow sample adds %v", m.Extra())
		}
		m.Observe("slow", time.Second)
		if m.Extra() != 0 {
			t.Errorf("two requests that one outage held back add %v", m.Extra())
		}
		time.Sleep(time.Second)
		m.Observe("slow", time.Second)
		for range 100 {
			m.Observe("fast", ms)
		}
		if m.Extra() != 2500*ms || m.OwnExtra() != 0 {
			t.Errorf("with peers %v, without %v", m.Extra(), m.OwnExtra())
		}
		for range 4 {
			time.Sleep(5 * time.Second)
			m.Observe("slow", ms)
		}
		if m.Extra() != 0 {
			t.Errorf("a peer that has recovered adds %v", m.Extra())
		}
	})
}
