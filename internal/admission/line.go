package admission

import (
	"os"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"syscall"
	"time"
)

const (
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
	// While its throttle is engaged and a crowd waits, it stands for longRest: first calls owe nothing,
	// and the pauses of many connections run out.
	rest     = time.Millisecond
	longRest = 4 * rest
	crowd    = 16
)

// Line gives work a lower priority than whatever else comes from the network.
//
// Go has no priorities. It polls the network when a processor has nothing to run, or else every
// 10 ms, and queues what it finds behind all other goroutines. So a flood delays every hop of a
// renewal by all the work that has piled up. The first in a Line writes to a pipe, and sleeps
// until the poller finds that: then a processor is free, and what came earlier was found as well.
// So work does not pile up.
//
// It still fills every gap, and keeps the collector and the system's scheduler busy. A late poll shows
// that this delays others, and engages a Throttle.
//
// In a nil Line nobody waits. Safe for concurrent use.
type Line struct {
	r, w    *os.File
	poller  syscall.RawConn // of r
	backlog func() bool     // may be nil

	first   chan struct{} // a lock that keeps the order of arrival
	waiting atomic.Int32  // for first
	passes  int           // how many may go before the next poll
	rested  time.Time     // when it was last empty, or ended a rest

	throttle *Throttle
	paying   chan struct{} // a lock like first

	opened atomic.Pointer[time.Time] // when the last openTime began
}

// OpenLines returns the lines of a port. Those for requests and for holders share a Throttle. That for
// arrivals has none: members are among them.
func OpenLines() (arrivals, requests, holders *Line) {
	t := new(Throttle)
	return openLine(nil), openLine(t), openLine(t)
}

// openLine returns a line that engages t, or nil if there is no pipe that Go polls, as on Windows.
func openLine(t *Throttle) *Line {
	r, w, err := os.Pipe()
	if err != nil {
		return nil
	}
	l := &Line{r: r, w: w, backlog: backlog, throttle: t, first: make(chan struct{}, 1), paying: make(chan struct{}, 1)}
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
		l.waiting.Add(1)
		l.first <- struct{}{}
		l.waiting.Add(-1)
	}
	if l.passes == 0 && !l.open() {
		l.awaitProcessor()
		l.passes = (runtime.GOMAXPROCS(0) + 1) / 2
	}
	l.passes = max(l.passes-1, 0)
	<-l.first
}

// open reports whether everybody may pass.
func (l *Line) open() bool { return within(l.opened.Load(), openTime) }

func within(since *time.Time, d time.Duration) bool { return since != nil && time.Since(*since) < d }

// throttles reports whether those who owe have to pay.
func (l *Line) throttles() bool { return l != nil && l.throttle.engaged() && !l.open() }

// pay returns when the throttle allows for cost, after most, or when excused has an element. One connection
// of an origin pays at a time, and one of l: so origins take turns, and so do lines that share a throttle. It pays
// in parts, so a small debt is soon paid beside large ones. Nobody is in line meanwhile: that stays short for
// those who owe nothing.
func (l *Line) pay(cost, most time.Duration, origin, excused chan struct{}) {
	if !l.throttles() { // which is the rule, and needs no timer
		return
	}
	late := time.After(most)
	for ; cost > 0 && l.throttles(); cost -= leastOwed {
		select {
		case origin <- struct{}{}:
		case <-late:
			return
		case <-excused:
			return
		}
		select {
		case l.paying <- struct{}{}:
			time.Sleep(l.throttle.reserve(min(cost, leastOwed)))
			<-l.paying
		case <-late:
			cost = 0
		case <-excused:
			cost = 0
		}
		<-origin
	}
}

// awaitProcessor sleeps until a processor is free, and opens l if none becomes free. Nobody passes
// after a late poll: else a flood of costly calls would keep polls late, and so open l. l.first is held.
func (l *Line) awaitProcessor() {
	if time.Since(l.rested) > rest {
		if l.throttle.engaged() && l.waiting.Load() >= crowd {
			time.Sleep(longRest)
		} else {
			time.Sleep(rest)
		}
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
		l.throttle.engage()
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
