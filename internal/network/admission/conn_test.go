package admission

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Only a limited number of a host's connections get priority, and they do not use the slots of another host.
func TestConn_TakePrioritySlot(t *testing.T) {
	all := NewConns(1000, nil, nil)
	add := func(from string) *Conn {
		conn, _ := net.Pipe()
		c, _ := all.Add(conn, from)
		return c
	}
	first, closed := add("a"), add("a")
	closed.Close()
	closed.TakePrioritySlot() // simulates a call that ends after Close
	first.TakePrioritySlot()
	for i := 1; i < maxPrioritySlots; i++ {
		if !add("a").TakePrioritySlot() || !first.TakePrioritySlot() {
			t.Fatalf("no slot beside %d others", i)
		}
	}
	late := add("a")
	if late.TakePrioritySlot() || !add("b").TakePrioritySlot() {
		t.Error("want no further slot for a, and one for b")
	}
	first.Close()
	first.Close()
	if !late.TakePrioritySlot() || add("a").TakePrioritySlot() {
		t.Error("want one free slot after one has left")
	}
}

func newPacedConn(others, holders *IdleQueue) *Conn {
	c, _ := NewConns(1, others, holders).Add(fakeConn{}, "host")
	return c
}

func TestConn_ReadsWhileTheQueueIsBlocked(t *testing.T) {
	for _, v := range []struct{ renewals, size, want int32 }{
		{0, 1, 0}, {1, 1, creditBytesPerCall / minReadCost}, {1, 2 * creditBytesPerCall, 0}, {3, creditBytesPerCall, 3}, {1000, creditBytesPerCall, maxCreditCalls},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &IdleQueue{headLock: make(chan struct{}, 1), passesLeft: 500}
			q.headLock <- struct{}{}
			c := newPacedConn(q, q)
			for range v.renewals {
				c.Prefer()
			}
			var reads atomic.Int32
			go func() {
				for range 500 {
					_, _ = c.Read(make([]byte, v.size))
					reads.Add(1)
				}
			}()
			synctest.Wait()
			if reads.Load() != v.want {
				t.Errorf("%+v: got %d reads", v, reads.Load())
			}
			<-q.headLock
		})
	}
}

// A holder may make any number of other calls before its next renewal. These calls do not wait behind clients that hold
// no lease.
func TestConn_HoldersHaveTheirOwnQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked, holders := &IdleQueue{headLock: make(chan struct{})}, &IdleQueue{headLock: make(chan struct{}, 1), passesLeft: 500}
		c := newPacedConn(blocked, holders)
		c.Prefer()
		for range 500 {
			_, _ = c.Read(make([]byte, 1))
		}
		if holders.passesLeft == 500 {
			t.Error("it has not waited in the queue of holders")
		}
	})
}

// One turn allows a few small calls, or 64 KiB of input. This limit throttles floods of calls and of batches, but does
// not slow a large Put.
func TestConn_TurnLength(t *testing.T) {
	for size, want := range map[int]int{9: 10, 16 << 10: 40} {
		synctest.Test(t, func(t *testing.T) {
			q := &IdleQueue{headLock: make(chan struct{}, 1), passesLeft: 500}
			c := newPacedConn(q, q)
			for range 160 {
				_, _ = c.Read(make([]byte, size))
			}
			if got := 500 - q.passesLeft; got != want {
				t.Errorf("160 reads of %d bytes took %d turns, want %d", size, got, want)
			}
		})
	}
}

// A link checks IsQueued so that it does not mistake a delayed reader for a silent peer.
func TestConn_IsQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &IdleQueue{headLock: make(chan struct{}, 1), passesLeft: 500}
		q.headLock <- struct{}{}
		c := newPacedConn(q, q)
		go c.Wait()
		synctest.Wait()
		if !c.IsQueued() {
			t.Error("IsQueued is false while the connection is queued")
		}
		<-q.headLock
		synctest.Wait()
		if c.IsQueued() {
			t.Error("IsQueued is true after its turn")
		}
	})
}

// Each grant or renewal lets exactly one later call skip the queue, however small the calls are.
func TestConn_CallsUseUpTheCredit(t *testing.T) {
	for _, pipelined := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			q := &IdleQueue{headLock: make(chan struct{}, 1), passesLeft: 500}
			c := newPacedConn(q, q)
			c.Prefer()
			for call, want := range []int{500, 499} {
				c.ChargeCall(pipelined)
				if !pipelined {
					_, _ = c.Read(make([]byte, 1))
				}
				if q.passesLeft != want {
					t.Errorf("pipelined %v: waited %d times after call %d, want %d", pipelined, 500-q.passesLeft, call, 500-want)
				}
			}
		})
	}
}
