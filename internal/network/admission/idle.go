package admission

import (
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
)

// If a processor is free, the runtime polls the network within maxPromptPollTime. If all polls are slower than that for
// maxLateness, the process is busy with other work and would starve the queue. Callers then bypass the queue for
// bypassTime.
const (
	maxPromptPollTime = 2 * time.Millisecond
	maxLateness       = 200 * time.Millisecond
	bypassTime        = 2 * time.Second
)

// IdleQueue gives work a lower priority than everything else that arrives from the network.
//
// Go has no goroutine priorities. The runtime polls the network when a processor is idle, or else every 10 ms, and
// queues the goroutines that have input behind all runnable goroutines. A flood therefore delays every hop of a
// renewal. The first goroutine in an IdleQueue writes to a pipe and sleeps until the network poller reports the pipe as
// readable. At that point a processor is free and all earlier input has been seen, so work does not pile up.
//
// A nil IdleQueue never blocks. It is safe for concurrent use.
type IdleQueue struct {
	pipeReader, pipeWriter *os.File
	poller                 syscall.RawConn           // of pipeReader
	headLock               chan struct{}             // a first-in, first-out lock
	passesLeft             int                       // callers that may proceed before the next poll; guarded by headLock
	bypassStart            atomic.Pointer[time.Time] // when the latest bypass began
}

// NewIdleQueue returns a queue, or nil if Go cannot poll a pipe, as on Windows.
func NewIdleQueue() *IdleQueue {
	r, w, err := os.Pipe()
	if err != nil {
		return nil
	}
	q := &IdleQueue{pipeReader: r, pipeWriter: w, headLock: make(chan struct{}, 1)}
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
	q.headLock <- struct{}{}
	if q.passesLeft == 0 && !q.bypassing() {
		q.awaitProcessor()
		q.passesLeft = (runtime.GOMAXPROCS(0) + 1) / 2
	}
	q.passesLeft = max(q.passesLeft-1, 0)
	<-q.headLock
}

func (q *IdleQueue) bypassing() bool {
	since := q.bypassStart.Load()
	return since != nil && time.Since(*since) < bypassTime
}

// awaitProcessor sleeps until a processor is free, or starts a bypass if that takes too long. A late poll releases no
// caller. Otherwise a flood of expensive calls could keep the polls late and so cause the bypass.
func (q *IdleQueue) awaitProcessor() {
	for lateness := time.Duration(0); lateness < maxLateness; {
		began := time.Now()
		q.awaitNetworkPoll()
		took := time.Since(began)
		if took <= maxPromptPollTime {
			return
		}
		lateness += min(took, maxLateness/2) // a single pause of the process must not start a bypass
	}
	q.bypassStart.Store(new(time.Now()))
}

// awaitNetworkPoll sleeps until Go has polled the network. Errors mean that q is closed.
func (q *IdleQueue) awaitNetworkPoll() {
	var b [1]byte
	sent := false
	_ = q.poller.Read(func(uintptr) (done bool) {
		if sent {
			return true
		}
		sent = true
		_, err := q.pipeWriter.Write(b[:])
		return err != nil
	})
	_, _ = q.pipeReader.Read(b[:])
}

// Close lets all callers pass from now on. It is idempotent.
func (q *IdleQueue) Close() {
	if q != nil {
		q.pipeWriter.Close()
		q.pipeReader.Close()
	}
}
