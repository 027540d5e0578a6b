package granter

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/raftlease/raftlease/internal/state"
)

// Log is what a granter appends to.
type Log interface {
	// Append queues entry and returns at once or after a bounded time. wait blocks
	// until the entry was applied, and returns its results, or until it is known
	// that nobody will learn them. It is called once, and has to return in the end.
	//
	// Its errors say by errors.Is what is known: ErrNotAppended, ErrTermOver, both
	// or neither. Without ErrNotAppended the entry may have been applied or be so
	// later.
	Append(entry []byte) (wait func() ([]state.Result, error))
}

var (
	// ErrNotAppended means that an entry is not in the log and never will be, or
	// that it is void there.
	ErrNotAppended = errors.New("the entry is not in the log")
	// ErrTermOver means that this node no longer leads in the granter's term. It
	// may lead again, in a later one.
	ErrTermOver = errors.New("this node is no longer the leader of this term")
)

// Bounds of one log entry and of the entries under way. One commit costs a
// flush however many commands it carries, so packing them is the throughput.
const (
	maxEntryCommands = 512
	maxEntryBytes    = 64 << 10
	maxInFlight      = 4
)

// proposal is a group of commands that go into one log entry together, in
// order. done is called exactly once, with a result for each command or with an
// error of the log, and must not block.
type proposal struct {
	cmds []state.Command
	done func([]state.Result, error)

	extra bool // it is refused when too much waits already

	queued bool // and neither taken nor withdrawn; guarded by proposer.mu
}

func (q *proposal) size() (n int) {
	for _, c := range q.cmds {
		n += c.Size()
	}
	return n
}

// proposer packs proposals into log entries. It has no timer: while entries are
// in flight, commands gather into the next one, which follows early only when it
// is full. Safe for concurrent use.
type proposer struct {
	term uint64 // in which everything proposed is decided
	log  Log
	over func() // called when the log has answered that the term is over

	mu       sync.Mutex
	queue    []*proposal
	size     int  // of what is queued, in bytes
	inFlight int  // entries appended whose outcome is not known
	ended    bool // the log has answered that the term is over
	closed   bool

	wake    chan struct{} // capacity 1
	stop    chan struct{} // closed with closed set
	entries chan entry
	wg      sync.WaitGroup
}

// entry is one that was appended and whose outcome is not known.
type entry struct {
	wait  func() ([]state.Result, error)
	batch []*proposal
	size  int // commands
}

func newProposer(term uint64, log Log, over func()) *proposer {
	p := &proposer{
		term: term,
		log:  log,
		over: over,
		wake: make(chan struct{}, 1),
		stop: make(chan struct{}),
		// Beside those in the channel one is with awaitOutcomes, and one with
		// appendEntries, which waits for room.
		entries: make(chan entry, maxInFlight-2),
	}
	p.wg.Go(p.appendEntries)
	p.wg.Go(p.awaitOutcomes)
	return p
}

// propose queues a proposal and returns at once. With an error it has taken none and does
// not call done: ErrNotLeader after close, or a *lease.FullError.
func (p *proposer) propose(q *proposal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return ErrNotLeader
	case q.extra && p.size >= maxBacklog:
		return full("commands that wait for the log", p.size, maxBacklog, "bytes: retry, or check the leader's disk")
	}
	q.queued = true
	p.queue = appendPruned(p.queue, q, func(q *proposal) bool { return !q.queued })
	p.size += q.size()
	p.signal()
	return nil
}

// signal makes appendEntries look at the queue.
func (p *proposer) signal() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// backlog returns the size of what waits for the log, in bytes.
func (p *proposer) backlog() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.size
}

// withdraw takes a proposal back that is still queued: it fails with
// ErrNotAppended. On any other it has no effect.
func (p *proposer) withdraw(q *proposal) {
	p.mu.Lock()
	queued := q.queued
	if queued {
		q.queued = false
		p.size -= q.size()
	}
	p.mu.Unlock()
	if queued {
		q.done(nil, ErrNotAppended)
	}
}

// close refuses what is queued and waits until the log has answered for the
// entries under way.
func (p *proposer) close() {
	p.mu.Lock()
	if !p.closed {
		p.closed = true
		close(p.stop)
	}
	p.mu.Unlock()
	p.wg.Wait()
}

// take returns what goes into the next entry, or what is refused when the
// proposer is closed or its term is over.
func (p *proposer) take() (batch []*proposal, refuse bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	refuse = p.closed || p.ended
	if !refuse && p.inFlight > 0 && p.size < maxEntryBytes {
		return nil, false
	}
	n, cmds, size := 0, 0, 0
	for ; n < len(p.queue); n++ {
		q := p.queue[n]
		if !q.queued { // withdrawn
			continue
		}
		size += q.size()
		cmds += len(q.cmds)
		if len(batch) > 0 && (cmds > maxEntryCommands || size > maxEntryBytes) {
			break
		}
		q.queued = false
		p.size -= q.size()
		batch = append(batch, q)
	}
	p.queue = p.queue[n:]
	if len(p.queue) == 0 {
		p.queue = nil
	}
	if len(batch) > 0 && !refuse {
		p.inFlight++
	}
	return batch, refuse
}

func (p *proposer) appendEntries() {
	defer close(p.entries)
	for open := true; open; {
		select {
		case <-p.wake:
		case <-p.stop:
			open = false
		}
		for batch, refuse := p.take(); len(batch) > 0; batch, refuse = p.take() {
			if refuse {
				finish(batch, nil, fmt.Errorf("%w: %w", ErrNotAppended, ErrTermOver))
				continue
			}
			cmds := commands(batch)
			data := state.EncodeEntry(state.Entry{Term: p.term, Commands: cmds})
			p.entries <- entry{p.log.Append(data), batch, len(cmds)}
		}
	}
}

func commands(batch []*proposal) []state.Command {
	cmds := make([]state.Command, 0, len(batch))
	for _, q := range batch {
		cmds = append(cmds, q.cmds...)
	}
	return cmds
}

func (p *proposer) awaitOutcomes() {
	for e := range p.entries {
		results, err := e.outcome()
		finish(e.batch, results, err)
		if err == nil && len(e.batch) > 1 {
			runtime.Gosched() // what these callers ask next can then share the next entry
		}
		if p.finished(err) {
			p.over()
		}
	}
}

// finished counts an entry off and reports whether the term is over. That is told
// only when no entry is in flight any more, because the callers that wait for the
// rest would take its outcome for unknown; raft answers for all of it at once.
func (p *proposer) finished(err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight--
	if len(p.queue) > 0 {
		p.signal()
	}
	p.ended = p.ended || errors.Is(err, ErrTermOver)
	return p.ended && p.inFlight == 0
}

// finish hands each proposal its part of the results.
func finish(batch []*proposal, results []state.Result, err error) {
	for _, q := range batch {
		if err != nil {
			q.done(nil, err)
			continue
		}
		q.done(results[:len(q.cmds):len(q.cmds)], nil)
		results = results[len(q.cmds):]
	}
}

// outcome waits for the results of e. When it came into the log in a later term all
// of it is void (rule 13).
func (e entry) outcome() ([]state.Result, error) {
	results, err := e.wait()
	switch {
	case err != nil:
		return nil, err
	case len(results) != e.size:
		return nil, fmt.Errorf("the log returned %d results for %d commands", len(results), e.size)
	case results[0].Code == state.Stale:
		return nil, fmt.Errorf("%w in its own term: %w", ErrNotAppended, ErrTermOver)
	}
	return results, nil
}
