package granter

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/leases/state"
)

// Log is the replicated log to which a granter appends.
type Log interface {
	// Append queues entry and returns within a bounded time. wait blocks until the entry is applied and returns its
	// results, or until it is clear that the results will never be known. wait is called once, and must eventually
	// return.
	//
	// An error of wait may match ErrNotAppended, ErrTermOver, both or neither. Unless it matches ErrNotAppended, the
	// entry may have been applied, or may still be.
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

// Limits of one log entry, and of the entries in flight. A commit costs one flush however many commands it carries,
// so batching determines the throughput.
const (
	maxEntryCommands   = 512
	maxEntryBytes      = 64 << 10
	maxEntriesInFlight = 4
)

// proposal is a group of commands that go into one log entry together, in order. The function done is called exactly
// once, either with a result for each command or with the log's error. It must not block.
type proposal struct {
	cmds []state.Command
	done func([]state.Result, error)

	refuseIfBacklogFull bool // whether to refuse the proposal while the backlog is full

	// Guarded by proposer.mu.
	queued bool // still in the queue: not yet put into a batch or withdrawn
	sent   bool // put into a batch that is appended to the log
}

func (q *proposal) size() (n int) {
	for _, c := range q.cmds {
		n += c.Size()
	}
	return n
}

// proposer batches proposals into log entries. It uses no timer. While entries are in flight, new commands accumulate
// for the next entry. That entry is appended once nothing is in flight, or earlier if it is full. It is safe for
// concurrent use.
type proposer struct {
	term       uint64 // the term in which all proposals were decided
	log        Log
	onTermOver func() // called when the log has reported that the term is over

	mu            sync.Mutex
	queue         []*proposal
	queuedBytes   int  // total size of the queued proposals
	inFlightCount int  // number of appended entries whose outcome is not known yet
	termOver      bool // the log has reported that the term is over
	closed        bool

	wake    chan struct{} // capacity 1
	stop    chan struct{} // closed when the field closed is set
	entries chan inFlightEntry
	wg      sync.WaitGroup
}

// inFlightEntry is a log entry that was appended, and whose outcome is not known yet.
type inFlightEntry struct {
	wait         func() ([]state.Result, error)
	batch        []*proposal
	commandCount int
}

func newProposer(term uint64, log Log, onTermOver func()) *proposer {
	p := &proposer{
		term:       term,
		log:        log,
		onTermOver: onTermOver,
		wake:       make(chan struct{}, 1),
		stop:       make(chan struct{}),
		// Two more entries are in flight outside the channel: awaitOutcomes holds one, and appendEntries holds one
		// while it waits to send.
		entries: make(chan inFlightEntry, maxEntriesInFlight-2),
	}
	p.wg.Go(p.appendEntries)
	p.wg.Go(p.awaitOutcomes)
	return p
}

// propose queues q and returns at once. If it returns an error, q is not queued and q.done is never called. The error
// is ErrNotExecuted after close, or a *lease.FullError.
func (p *proposer) propose(q *proposal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return ErrNotExecuted
	case q.refuseIfBacklogFull && p.queuedBytes >= maxBacklogBytes:
		return fullError("commands that wait for the log", p.queuedBytes, maxBacklogBytes, "bytes: retry, or check the leader's disk")
	}
	q.queued = true
	p.queue = appendPruned(p.queue, q, func(q *proposal) bool { return !q.queued })
	p.queuedBytes += q.size()
	p.wakeAppender()
	return nil
}

// wakeAppender wakes appendEntries.
func (p *proposer) wakeAppender() {
	wait.Wake(p.wake)
}

// backlogBytes returns the bytes of commands that wait to enter the log.
func (p *proposer) backlogBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.queuedBytes
}

// withdraw fails q with ErrNotAppended if q is still queued, and otherwise does nothing. It reports whether q was sent
// to the log. After a result of false, q is never sent, although another goroutine may not have failed it yet.
func (p *proposer) withdraw(q *proposal) (sent bool) {
	p.mu.Lock()
	queued, sent := q.queued, q.sent
	if queued {
		q.queued = false
		p.queuedBytes -= q.size()
	}
	p.mu.Unlock()
	if queued {
		q.done(nil, ErrNotAppended)
	}
	return sent
}

// close fails the queued proposals, and waits for the outcomes of the entries in flight.
func (p *proposer) close() {
	p.mu.Lock()
	if !p.closed {
		p.closed = true
		close(p.stop)
	}
	p.mu.Unlock()
	p.wg.Wait()
}

// takeBatch removes and returns the proposals for the next entry. If refuse is true, the proposer is closed or its
// term is over, and the caller must fail them instead.
func (p *proposer) takeBatch() (batch []*proposal, refuse bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	refuse = p.closed || p.termOver
	if !refuse && p.inFlightCount > 0 && p.queuedBytes < maxEntryBytes {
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
		q.queued, q.sent = false, !refuse
		p.queuedBytes -= q.size()
		batch = append(batch, q)
	}
	p.queue = p.queue[n:]
	if len(p.queue) == 0 {
		p.queue = nil
	}
	if len(batch) > 0 && !refuse {
		p.inFlightCount++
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
		for batch, refuse := p.takeBatch(); len(batch) > 0; batch, refuse = p.takeBatch() {
			if refuse {
				completeBatch(batch, nil, fmt.Errorf("%w: %w", ErrNotAppended, ErrTermOver))
				continue
			}
			cmds := batchCommands(batch)
			data := state.EncodeEntry(state.Entry{Term: p.term, Commands: cmds})
			p.entries <- inFlightEntry{p.log.Append(data), batch, len(cmds)}
		}
	}
}

func batchCommands(batch []*proposal) []state.Command {
	cmds := make([]state.Command, 0, len(batch))
	for _, q := range batch {
		cmds = append(cmds, q.cmds...)
	}
	return cmds
}

func (p *proposer) awaitOutcomes() {
	for e := range p.entries {
		results, err := e.awaitOutcome()
		completeBatch(e.batch, results, err)
		if err == nil && len(e.batch) > 1 {
			runtime.Gosched() // lets the callers of this batch submit their next commands in time to share an entry
		}
		if p.entryFinished(err) {
			p.onTermOver()
		}
	}
}

// entryFinished records the outcome of an entry, and reports whether the granter should now end its term. It returns
// true only when no entry is in flight, because ending the term earlier would give the callers of the other entries an
// unknown outcome. The delay is short, because raft fails all entries at once.
func (p *proposer) entryFinished(err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlightCount--
	if len(p.queue) > 0 {
		p.wakeAppender()
	}
	p.termOver = p.termOver || errors.Is(err, ErrTermOver)
	return p.termOver && p.inFlightCount == 0
}

// completeBatch passes each proposal its share of the results.
func completeBatch(batch []*proposal, results []state.Result, err error) {
	for _, q := range batch {
		if err != nil {
			q.done(nil, err)
			continue
		}
		q.done(results[:len(q.cmds):len(q.cmds)], nil)
		results = results[len(q.cmds):]
	}
}

// awaitOutcome waits for the results of e. If e entered the log in a later term, all its commands are void (rule 13).
func (e inFlightEntry) awaitOutcome() ([]state.Result, error) {
	results, err := e.wait()
	switch {
	case err != nil:
		return nil, err
	case len(results) != e.commandCount:
		return nil, fmt.Errorf("the log returned %d results for %d commands", len(results), e.commandCount)
	case results[0].Code == state.Stale:
		return nil, fmt.Errorf("%w in its own term: %w", ErrNotAppended, ErrTermOver)
	}
	return results, nil
}
