package intake

import (
	"errors"
	"net"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// A connection waits in line again after turn, or after so many steps: a read takes no time,
	// but may start a handler. A long read is a further step for each stepBytes, which have to be decoded.
	turn      = 500 * time.Microsecond
	steps     = 16
	stepBytes = 4 << 10
	// A free processor polls within prompt. When all polls have been late for mostBehind, the process is
	// busy with work that is not in line, and would starve the line. Then nobody waits for openTime.
	prompt     = 2 * time.Millisecond
	mostBehind = 200 * time.Millisecond
	openTime   = 2 * time.Second
	// One processor may poll while another has a backlog. The line waits for that too, and looks again after
	// each backlogPause. It goes on after mostBacklog: the work may not be its own.
	backlogPause = 100 * time.Microsecond
	mostBacklog  = 10 * time.Millisecond
	// A line that does not get empty moves for rest, and then stands for as long. The system lets the
	// threads of a process that never sleeps wait for whole time slices, also those that serve holders.
	rest = time.Millisecond
	// Prefer saves credit bytes from waiting, which is about one call; they add up to mostCredit. So
	// a renewal now and then does not pay for a flood. A read costs leastRead at least: a call
	// over HTTP/2 may have few bytes, but takes four reads.
	credit     = 1 << 10
	mostCredit = 16 << 10
	leastRead  = 128
)

// Line gives work a lower priority than whatever else comes from the network.
//
// Go has no priorities. It polls the network when a processor has nothing to run, or else every
// 10 ms, and queues what it finds behind all other goroutines. So a flood delays every hop of a
// renewal by all the work that has piled up. The first in a Line writes to a pipe, and sleeps
// until the poller finds that: then a processor is free, and what came earlier was found as well.
// Work does not pile up, and there is no rate to choose.
//
// In a nil Line nobody waits. Safe for concurrent use.
type Line struct {
	r, w    *os.File
	poller  syscall.RawConn // of r
	backlog func() bool     // may be nil

	first  chan struct{} // a lock that keeps the order of arrival
	passes int           // how many may go before the next poll
	rested time.Time     // when it was last empty, or ended a rest

	opened atomic.Pointer[time.Time] // when the last openTime began
}

// OpenLine returns a line, or nil if there is no pipe that Go polls, as on Windows.
func OpenLine() *Line {
	r, w, err := os.Pipe()
	if err != nil {
		return nil
	}
	l := &Line{r: r, w: w, backlog: backlog, first: make(chan struct{}, 1)}
	if l.poller, err = r.SyscallConn(); err != nil || r.SetDeadline(time.Time{}) != nil {
		l.Close()
		return nil
	}
	return l
}

// Wait returns when it is the caller's turn.
func (l *Line) Wait() {
	if l == nil || l.open() {
		return
	}
	select {
	case l.first <- struct{}{}:
		l.rested = time.Now()
	default:
		l.first <- struct{}{}
	}
	if l.passes == 0 && !l.open() {
		l.awaitProcessor()
		l.passes = (runtime.GOMAXPROCS(0) + 1) / 2
	}
	l.passes = max(l.passes-1, 0)
	<-l.first
}

// open reports whether everybody may pass.
func (l *Line) open() bool {
	at := l.opened.Load()
	return at != nil && time.Since(*at) < openTime
}

// awaitProcessor sleeps until a processor is free, and opens l if none becomes free. Nobody passes
// after a late poll: else a flood of costly calls would keep polls late, and so open l. l.first is held.
func (l *Line) awaitProcessor() {
	if time.Since(l.rested) > rest {
		time.Sleep(rest)
		l.rested = time.Now()
	}
	for behind := time.Duration(0); behind < mostBehind; {
		began := time.Now()
		l.poll()
		took := time.Since(began)
		if took <= prompt {
			for time.Since(began) < mostBacklog && l.backlog != nil && l.backlog() {
				time.Sleep(backlogPause)
			}
			return
		}
		behind += min(took, mostBehind/2) // one pause of the process proves nothing
	}
	l.opened.Store(new(time.Now()))
}

// backlog reports whether more goroutines wait for a processor than there are processors.
func backlog() bool {
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(runnable)
	return runnable[0].Value.Uint64() > uint64(runtime.GOMAXPROCS(0))
}

// poll sleeps until Go has polled the network. Errors mean that l is closed.
func (l *Line) poll() {
	var b [1]byte
	sent := false
	_ = l.poller.Read(func(uintptr) (done bool) {
		if sent {
			return true
		}
		sent = true
		_, err := l.w.Write(b[:])
		return err != nil
	})
	_, _ = l.r.Read(b[:])
}

// Close lets everybody pass from now on. Idempotent.
func (l *Line) Close() {
	if l != nil {
		l.w.Close()
		l.r.Close()
	}
}

// Paced is a connection that waits in a Line with what it has read. Meanwhile nothing more is
// read, so a flood backs up to its sender.
type Paced struct {
	net.Conn
	line    atomic.Pointer[Line]
	holders *Line
	free    atomic.Int64 // bytes that need not wait

	mu    sync.Mutex // held while it waits: a connection has one place in line
	began time.Time  // its latest turn
	steps int        // in that
}

// Pace returns conn as one that waits in l, and in holders once it was preferred.
func (l *Line) Pace(conn net.Conn, holders *Line) *Paced {
	c := &Paced{Conn: conn, holders: holders}
	c.line.Store(l)
	return c
}

// Read implements net.Conn. The end of the connection waits too, since it makes work.
func (c *Paced) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.line.Load() != nil && !errors.Is(err, os.ErrDeadlineExceeded) && c.free.Add(-int64(max(n, leastRead))) < 0 {
		c.free.Store(0)
		c.wait(1 + n/stepBytes)
	}
	return n, err
}

// Wait returns when it is the turn of c.
func (c *Paced) Wait() { c.wait(1) }

// wait is Wait for so many steps.
func (c *Paced) wait(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.steps += n; c.steps >= steps || time.Since(c.began) > turn {
		c.line.Load().Wait()
		c.began, c.steps = time.Now(), 0
	}
}

// Seat reports whether c, a holder's connection, is among the first mostSeats of its origin that asked and
// are still open. Only those are to be preferred: one call on each of thousands would be a flood too (G8).
func (c *Paced) Seat() bool {
	counted, ok := c.Conn.(*Conn)
	return !ok || counted.seat()
}

// Earn is Prefer at a limited rate, for calls that cost the node much and their sender nothing. A holder can
// renew or acquire its own lease as often as it likes, and each of these calls would pay for the next (G8).
func (c *Paced) Earn() {
	if counted, ok := c.Conn.(*Conn); !ok || counted.earn() {
		c.Prefer()
	}
}

// Prefer takes c for a holder's: its next call is read at once, further ones wait only behind
// other holders, and its Conns spare it.
func (c *Paced) Prefer() {
	if c.free.Load() < mostCredit {
		c.free.Add(credit)
	}
	c.line.Store(c.holders)
	if counted, ok := c.Conn.(*Conn); ok {
		counted.holds.Store(true)
	}
}
