package granter

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// These are the errors that a granter's Log returns for raft's failures.
var (
	errNotLeading   = errors.Join(ErrNotAppended, ErrTermOver)
	errQueueFull    = ErrNotAppended
	errDeposed      = ErrTermOver
	errUnclassified = errors.New("unclassified error")
)

// fakeLog replaces raft and the state machine of a node. It appends and applies entries one at a time, and the
// leader's granter sees each entry before any caller learns its results. It runs in a testing/synctest bubble.
type fakeLog struct {
	machine *state.Machine
	queue   chan *pendingEntry
	wg      sync.WaitGroup

	mu      sync.Mutex
	leader  string // node that leads
	term    uint64
	index   uint64
	granter *Granter // is notified of applied entries
	entries []appliedEntry
	latency time.Duration // how long one commit takes
	// script chooses the faults to inject for each entry that a granter proposes. If it is nil, entries commit
	// normally.
	script                 func(state.Entry) entryFaults
	inFlight, peakInFlight int
}

// appliedEntry is one entry of the log, with its results.
type appliedEntry struct {
	appliedAt time.Time
	term      uint64 // the Raft term in which the entry was appended
	entry     state.Entry
	results   []state.Result
}

// entryFaults describes the failures and delays to inject for one entry.
type entryFaults struct {
	refuseWith   error           // the entry is not appended, and the proposer gets this error
	failWith     error           // the entry is applied, but the proposer gets this error
	delay        time.Duration   // additional commit latency
	blockUntil   <-chan struct{} // the entry is not committed until this channel is closed
	beforeCommit func()          // called just before it is committed
	afterApply   func()          // called after it is applied, before the proposer gets the results
}

// pendingEntry is an entry that a node has appended, and that awaits its outcome.
type pendingEntry struct {
	node    string
	data    []byte
	done    chan struct{}
	err     error
	results []state.Result
}

func newFakeLog(t testing.TB) *fakeLog {
	l := &fakeLog{machine: state.New("c"), queue: make(chan *pendingEntry, 1<<16), latency: time.Millisecond}
	l.wg.Go(l.run)
	t.Cleanup(func() {
		close(l.queue)
		l.wg.Wait()
	})
	return l
}

// nodeLog is the Log of one node.
type nodeLog struct {
	*fakeLog
	node string
}

// Append implements Log.
func (l nodeLog) Append(data []byte) func() ([]state.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight++
	l.peakInFlight = max(l.peakInFlight, l.inFlight)
	f := &pendingEntry{node: l.node, data: data, done: make(chan struct{})}
	l.queue <- f
	return func() ([]state.Result, error) {
		<-f.done
		return f.results, f.err
	}
}

func (l *fakeLog) run() {
	for f := range l.queue {
		e, err := state.DecodeEntry(f.data)
		if err != nil {
			panic(err)
		}
		l.mu.Lock()
		var faults entryFaults
		if l.script != nil {
			faults = l.script(e)
		}
		wait := l.latency + faults.delay
		l.mu.Unlock()
		if faults.refuseWith != nil {
			f.err = faults.refuseWith
		} else {
			if faults.blockUntil != nil {
				<-faults.blockUntil
			}
			time.Sleep(wait)
			if faults.beforeCommit != nil {
				faults.beforeCommit()
			}
			l.commit(f, e)
			if faults.afterApply != nil {
				faults.afterApply()
			}
			if faults.failWith != nil {
				f.results, f.err = nil, faults.failWith
			}
		}
		l.mu.Lock()
		l.inFlight--
		l.mu.Unlock()
		close(f.done)
	}
}

func (l *fakeLog) commit(f *pendingEntry, e state.Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.node != l.leader {
		f.err = errNotLeading
		return
	}
	f.results = l.append(e)
}

// append applies e as the next entry. l.mu is held.
func (l *fakeLog) append(e state.Entry) []state.Result {
	l.index++
	rs := l.machine.ApplyEntry(l.index, l.term, e)
	l.entries = append(l.entries, appliedEntry{time.Now(), l.term, e, rs})
	if l.granter != nil {
		l.granter.Applied(l.term, e, rs)
	}
	return rs
}

// elect makes node the leader of term. build creates its granter, which takes over before any later entry.
func (l *fakeLog) elect(node string, term uint64, build func() *Granter) *Granter {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leader, l.term, l.granter = node, term, nil
	l.append(state.Entry{Term: term, Commands: []state.Command{{Kind: state.KindEpoch}}})
	l.granter = build()
	l.granter.TakeOver(l.machine)
	return l.granter
}

// setScript sets the script for later entries.
func (l *fakeLog) setScript(script func(state.Entry) entryFaults) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.script = script
}

// history returns the entries applied so far.
func (l *fakeLog) history() []appliedEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries[:len(l.entries):len(l.entries)]
}

// commands returns all commands of one kind in the log, with their results.
func (l *fakeLog) commands(kind state.Kind) (cs []state.Command, rs []state.Result) {
	for _, a := range l.history() {
		for i, c := range a.entry.Commands {
			if c.Kind == kind {
				cs, rs = append(cs, c), append(rs, a.results[i])
			}
		}
	}
	return cs, rs
}

// hasCommand reports whether e has a command of this kind.
func hasCommand(e state.Entry, kind state.Kind) bool {
	for _, c := range e.Commands {
		if c.Kind == kind {
			return true
		}
	}
	return false
}

// onFirst returns a script that injects faults into the first entry that has a command of the given kind.
func onFirst(kind state.Kind, faults entryFaults) func(state.Entry) entryFaults {
	used := false
	return func(e state.Entry) entryFaults {
		if used || !hasCommand(e, kind) {
			return entryFaults{}
		}
		used = true
		return faults
	}
}
