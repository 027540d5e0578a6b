package admission

import (
	"os"
	"runtime"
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
)

// Line gives work a lower priority than whatever else comes from the network.
//
// Go has no priorities. It polls the network when a processor has nothing to run, or else every
// 10 ms, and queues what it finds behind all other goroutines. So a flood delays every hop of a
// renewal by all the work that has piled up. The first in a Line writes to a pipe, and sleeps
// until the poller finds that: then a processor is free, and what came earlier was found as well.
// So work does not pile up.
//
// In a nil Line nobody waits. Safe for concurrent use.
type Line struct {
	r, w   *os.File
	poller syscall.RawConn // of r

	first  chan struct{} // a lock that keeps the order of arrival
	passes int           // how many may go before the next poll

	opened atomic.Pointer[time.Time] // when the last openTime began
}

// OpenLine returns a line, or nil if there is no pipe that Go polls, as on Windows.
func OpenLine() *Line {
	r, w, err := os.Pipe()
	if err != nil {
		return nil
	}
	l := &Line{r: r, w: w, first: make(chan struct{}, 1)}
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
	l.first <- struct{}{}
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

// awaitProcessor sleeps until a processor is free, and opens l if none becomes free. Nobody passes
// after a late poll: else a flood of costly calls would keep polls late, and so open l. l.first is held.
func (l *Line) awaitProcessor() {
	for behind := time.Duration(0); behind < mostBehind; {
		began := time.Now()
		l.poll()
		took := time.Since(began)
		if took <= prompt {
			return
		}
		behind += min(took, mostBehind/2) // one pause of the process proves nothing
	}
	l.opened.Store(new(time.Now()))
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
