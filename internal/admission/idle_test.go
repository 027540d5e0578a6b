//go:build unix

package admission

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Network input overtakes the goroutines in the queue, however many there are.
func TestIdleQueue_YieldsToNetworkInput(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	q := NewIdleQueue()
	defer q.Close()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var all sync.WaitGroup
	defer all.Wait()
	var passed atomic.Int32
	for range 2000 {
		all.Go(func() {
			q.Wait()
			if passed.Add(1) == 100 {
				w.Close()
			}
		})
	}
	_, _ = r.Read(make([]byte, 1))
	if n := passed.Load(); n > 1000 {
		t.Errorf("%d have passed, want little more than 100", n)
	}
}

// The queue makes progress in a process that is never idle, and after Close.
func TestIdleQueue_MakesProgress(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	q := NewIdleQueue()
	var passed atomic.Int32
	for range 100 {
		go func() {
			q.Wait()
			passed.Add(1)
		}()
	}
	for began := time.Now(); passed.Load() < 100; runtime.Gosched() {
		if passed.Load() >= 20 {
			q.Close()
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("only %d have passed", passed.Load())
		}
	}
	q.Close()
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

// A process that is busy with its own work never has a free processor. The test counts the time slices of that
// work, so the speed of the machine does not matter.
func TestIdleQueue_IsBypassedInABusyProcess(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	q := NewIdleQueue()
	defer q.Close()
	var passed atomic.Int32
	go func() {
		for range 5000 {
			q.Wait()
			passed.Add(1)
		}
	}()
	for slices := 0; passed.Load() < 5000; slices++ {
		if slices == 200 {
			t.Fatalf("only %d have passed", passed.Load())
		}
		for began := time.Now(); time.Since(began) < 10*time.Millisecond; {
			continue
		}
		runtime.Gosched()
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

// busyPoller is a poller that is late for as long as work is left.
type busyPoller struct {
	syscall.RawConn
	left time.Duration
}

func (w *busyPoller) Read(func(uintptr) bool) error {
	slice := min(w.left, 10*time.Millisecond)
	w.left -= slice
	time.Sleep(slice)
	return nil
}

// Work that has passed the queue must not be mistaken for the process's own load.
func TestIdleQueue_FloodDoesNotCauseBypass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		work := &busyPoller{}
		q := &IdleQueue{head: make(chan struct{}, 1), poller: work}
		for i := range 100 {
			work.left += 30 * time.Millisecond
			q.passes = 0
			q.Wait()
			if q.bypassing() {
				t.Fatalf("the queue is bypassed after %d calls", i)
			}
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

func newPacedConn(others, holders *IdleQueue) *Conn {
	c, _ := NewConns(1, others, holders).Add(fakeConn{}, "host")
	return c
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
