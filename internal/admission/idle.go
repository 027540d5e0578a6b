package admission

import (
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
)

// A free processor polls within promptPoll. If all polls are late for maxLateness, the process is busy with
// other work and would starve the queue, so the queue is bypassed for bypassTime.
const (
	promptPoll  = 2 * time.Millisecond
	maxLateness = 200 * time.Millisecond
	bypassTime  = 2 * time.Second
)

// IdleQueue gives work a lower priority than everything else that arrives from the network.
//
// Go has no priorities. It polls the network when a processor is idle, or else every 10 ms, and queues
// what it finds behind all runnable goroutines. A flood therefore delays every hop of a renewal. The head
// of an IdleQueue writes to a pipe and sleeps until the poller reports that. Then a processor is free and
// all earlier input has been seen, so work does not pile up.
//
// A nil IdleQueue never blocks. It is safe for concurrent use.
type IdleQueue struct {
	r, w        *os.File
	poller      syscall.RawConn           // of r
	head        chan struct{}             // a first-in, first-out lock
	passes      int                       // callers that may pass before the next poll; guarded by head
	bypassStart atomic.Pointer[time.Time] // when the latest bypass began
}

// NewIdleQueue returns a queue, or nil if Go cannot poll a pipe, as on Windows.
func NewIdleQueue() *IdleQueue {
	r, w, err := os.Pipe()
	if err != nil {
		return nil
	}
	q := &IdleQueue{r: r, w: w, head: make(chan struct{}, 1)}
	q.poller, err = r.SyscallConn()
	if err != nil || r.SetDeadline(time.Time{}) != nil {
		q.Close()
		return nil
	}
	return q
}

// Wait blocks until it is the caller's turn.
func (q *IdleQueue) Wait() {
	if q == nil || q.bypassing() {
		return
	}
	q.head <- struct{}{}
	if q.passes == 0 && !q.bypassing() {
		q.awaitProcessor()
		q.passes = (runtime.GOMAXPROCS(0) + 1) / 2
	}
	q.passes = max(q.passes-1, 0)
	<-q.head
}

func (q *IdleQueue) bypassing() bool {
	since := q.bypassStart.Load()
	return since != nil && time.Since(*since) < bypassTime
}

// awaitProcessor sleeps until a processor is free, or starts a bypass. No caller passes after a late
// poll, or a flood of expensive calls could keep the polls late and so cause the bypass.
func (q *IdleQueue) awaitProcessor() {
	for lateness := time.Duration(0); lateness < maxLateness; {
		began := time.Now()
		q.poll()
		took := time.Since(began)
		if took <= promptPoll {
			return
		}
		lateness += min(took, maxLateness/2) // one pause of the process is not enough
	}
	q.bypassStart.Store(new(time.Now()))
}

// poll sleeps until Go has polled the network. Errors mean that q is closed.
func (q *IdleQueue) poll() {
	var b [1]byte
	sent := false
	_ = q.poller.Read(func(uintptr) (done bool) {
		if sent {
			return true
		}
		sent = true
		_, err := q.w.Write(b[:])
		return err != nil
	})
	_, _ = q.r.Read(b[:])
}

// Close lets all callers pass from now on. It is idempotent.
func (q *IdleQueue) Close() {
	if q != nil {
		q.w.Close()
		q.r.Close()
	}
}
