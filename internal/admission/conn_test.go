package admission

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	_ "github.com/raftlease/raftlease/test/bubble"
)

// Only some connections of a host get priority, and they take no slot of another host.
func TestConn_TakePrioritySlot(t *testing.T) {
	all := NewConns(1000, nil, nil)
	add := func(from string) *Conn {
		conn, _ := net.Pipe()
		c, _ := all.Add(conn, from)
		return c
	}
	first, closed := add("a"), add("a")
	closed.Close()
	closed.TakePrioritySlot() // as when its last call ends after Close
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
		{0, 1, 0}, {1, 1, callBytes / minRead}, {1, 2 * callBytes, 0}, {3, callBytes, 3}, {1000, callBytes, maxCredit},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &IdleQueue{head: make(chan struct{}, 1), passes: 500}
			q.head <- struct{}{}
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
			<-q.head
		})
	}
}

// Any number of other calls may precede a holder's next renewal. They do not wait behind clients without a lease.
func TestConn_HoldersHaveTheirOwnQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked, holders := &IdleQueue{head: make(chan struct{})}, &IdleQueue{head: make(chan struct{}, 1), passes: 500}
		c := newPacedConn(blocked, holders)
		c.Prefer()
		for range 500 {
			_, _ = c.Read(make([]byte, 1))
		}
		if holders.passes == 500 {
			t.Error("it has not waited in the queue of holders")
		}
	})
}

// A turn allows a few small calls, or 64 KiB. That stops floods of calls and of batches, but does not slow a large
// Put.
func TestConn_TurnLength(t *testing.T) {
	for size, want := range map[int]int{9: 10, 16 << 10: 40} {
		synctest.Test(t, func(t *testing.T) {
			q := &IdleQueue{head: make(chan struct{}, 1), passes: 500}
			c := newPacedConn(q, q)
			for range 160 {
				_, _ = c.Read(make([]byte, size))
			}
			if got := 500 - q.passes; got != want {
				t.Errorf("160 reads of %d bytes took %d turns, want %d", size, got, want)
			}
		})
	}
}

// A link checks IsQueued so that it does not mistake a delayed reader for a silent peer.
func TestConn_IsQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &IdleQueue{head: make(chan struct{}, 1), passes: 500}
		q.head <- struct{}{}
		c := newPacedConn(q, q)
		go c.Wait()
		synctest.Wait()
		if !c.IsQueued() {
			t.Error("IsQueued is false while the connection is queued")
		}
		<-q.head
		synctest.Wait()
		if c.IsQueued() {
			t.Error("IsQueued is true after its turn")
		}
	})
}

// One grant or renewal pays for one call, however few bytes the calls have.
func TestConn_CallsUseUpTheCredit(t *testing.T) {
	for _, pipelined := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			q := &IdleQueue{head: make(chan struct{}, 1), passes: 500}
			c := newPacedConn(q, q)
			c.Prefer()
			for call, want := range []int{500, 499} {
				c.ChargeCall(pipelined)
				if !pipelined {
					_, _ = c.Read(make([]byte, 1))
				}
				if q.passes != want {
					t.Errorf("pipelined %v: waited %d times after call %d, want %d", pipelined, 500-q.passes, call, 500-want)
				}
			}
		})
	}
}
