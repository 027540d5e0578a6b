package raftstore

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/metric"
)

const (
	ticks     = 40                     // in which a time limit is counted
	slowWrite = 500 * time.Millisecond // a disk whose writes take longer is slow,
	slowRow   = 2                      // when so many do in a row
)

// guard gives every write a deadline, and lets one write at a time reach the disk,
// in the order in which they came. raft keeps leading while its disk hangs
// (upstream issues 503, 614, 666); a write that returns an error makes it step
// down. After the first one that fails or is late no later one is tried: what the
// disk then holds is unknown, so the node has to stop.
type guard struct {
	limit  time.Duration
	extra  func() time.Duration // see Options.Extra
	turn   chan struct{}        // held by the write under way
	calls  atomic.Int32         // that write and those that wait for their turn
	done   chan error           // the outcome of that write
	tick   *time.Ticker         // runs during that write
	dead   chan struct{}        // closed when err is set
	slowed chan struct{}        // gets a value after slowRow slow writes
	took   *metric.Histogram    // of each write, in seconds
	read   atomic.Int64         // bytes of snapshots: a disk that delivers them does not hang

	mu   sync.Mutex
	err  error
	slow int // writes in a row that were slow
}

func newGuard(limit time.Duration, extra func() time.Duration) *guard {
	if extra == nil {
		extra = func() time.Duration { return 0 }
	}
	tick := time.NewTicker(limit)
	tick.Stop()
	return &guard{
		limit: limit, extra: extra, turn: make(chan struct{}, 1), done: make(chan error, 1), tick: tick,
		dead: make(chan struct{}), slowed: make(chan struct{}, 1), took: metric.Times(),
	}
}

// write runs f, whose error is the end of the disk. It measures the time with that
// spent on the turn, because leases wait for both.
func (g *guard) write(what string, f func() error) error {
	begin := time.Now()
	defer func() { g.took.Since(begin) }()
	if err := g.try(what, f); err != nil {
		return g.fail(fmt.Errorf("%s: %w", what, err))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if took := time.Since(begin); took >= slowWrite && took >= slowWrite+g.extra() {
		g.slow++
	} else {
		g.slow = 0
	}
	if g.slow == slowRow {
		g.slow = 0
		select {
		case g.slowed <- struct{}{}:
		default:
		}
	}
	return nil
}

// try runs f when it is its turn. Only a hang is the end of the disk. The limit is
// that of f alone: a disk that answers each of several writes in time has not hung.
//
// f has its own goroutine, because a hung system call cannot be interrupted: the
// goroutine then stays, with the turn, until the disk answers or the process ends.
func (g *guard) try(what string, f func() error) error { return g.tryFor(1, what, f) }

// tryFor is try with so many times the limit, as long as no other write waits.
func (g *guard) tryFor(limits int, what string, f func() error) error {
	g.calls.Add(1)
	defer g.calls.Add(-1)
	select {
	case g.turn <- struct{}{}:
	case <-g.dead:
		return g.broken()
	}
	if err := g.broken(); err != nil {
		<-g.turn
		return err
	}
	g.tick.Reset(g.limit / ticks)
	go func() { g.done <- f() }()
	err := count(g.done, g.tick.C)
	for ; err == errLate && limits > 1 && g.calls.Load() == 1; limits-- {
		err = count(g.done, g.tick.C)
	}
	for waited := time.Duration(0); err == errLate && waited < 2*g.extra(); waited += g.limit {
		err = count(g.done, g.tick.C)
	}
	g.tick.Stop()
	if err != errLate {
		<-g.turn
		return err
	}
	err = g.fail(fmt.Errorf("%s: timed out after %v", what, g.limit))
	go func() {
		<-g.done
		<-g.turn
	}()
	return err
}

// last waits for the write under way, however long it hangs, and runs f. Nothing is
// written any more from then on.
func (g *guard) last(f func() error) error {
	g.turn <- struct{}{}
	defer func() { <-g.turn }()
	_ = g.fail(errors.New("the store is closed"))
	return f()
}

// broken returns why nothing is written any more.
func (g *guard) broken() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

// fail ends all writing and returns why it ended, which may be an earlier reason.
func (g *guard) fail(err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = fmt.Errorf("%w: %w", ErrDisk, err)
		close(g.dead)
	}
	return g.err
}

var errLate = errors.New("timed out")

// await waits for done, at most for limit.
func await(done <-chan error, limit time.Duration) error {
	tick := time.NewTicker(limit / ticks)
	defer tick.Stop()
	return count(done, tick.C)
}

// count waits for done, and returns errLate after so many ticks. A ticker drops
// the ticks that nobody takes. So a process that was stopped for a minute, by a
// debugger or with its whole machine, has waited for one tick and not for a
// minute: it was not the disk that was late.
func count(done <-chan error, tick <-chan time.Time) error {
	for range ticks {
		select {
		case err := <-done:
			return err
		case <-tick:
		}
	}
	select {
	case err := <-done: // came with the last tick
		return err
	default:
		return errLate
	}
}
