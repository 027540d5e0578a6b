package granter

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/state"
)

// Errors of the log, in the form in which raft's errors reach a granter.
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
	latency time.Duration // of one commit
	// script chooses the fate of each entry that a granter proposes. If it is nil, entries commit normally.
	script                 func(state.Entry) entryFate
	inFlight, peakInFlight int
}

// appliedEntry is one entry of the log, with its results.
type appliedEntry struct {
	at      time.Time
	term    uint64 // of the log entry
	entry   state.Entry
	results []state.Result
}

// entryFate is the failures and delays to inject for one entry.
type entryFate struct {
	refuseWith error           // the entry is not appended, and the proposer gets this error
	failWith   error           // the entry is applied, but the proposer gets this error
	delay      time.Duration   // additional commit latency
	hold       <-chan struct{} // not committed before this is closed
	before     func()          // called just before it is committed
	after      func()          // called after it is applied, before the proposer gets the results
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
		var fate entryFate
		if l.script != nil {
			fate = l.script(e)
		}
		wait := l.latency + fate.delay
		l.mu.Unlock()
		if fate.refuseWith != nil {
			f.err = fate.refuseWith
		} else {
			if fate.hold != nil {
				<-fate.hold
			}
			time.Sleep(wait)
			if fate.before != nil {
				fate.before()
			}
			l.commit(f, e)
			if fate.after != nil {
				fate.after()
			}
			if fate.failWith != nil {
				f.results, f.err = nil, fate.failWith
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
func (l *fakeLog) setScript(script func(state.Entry) entryFate) {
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

// onFirst returns a script that applies a fate to the first entry with a command of this kind.
func onFirst(kind state.Kind, fate entryFate) func(state.Entry) entryFate {
	used := false
	return func(e state.Entry) entryFate {
		if used || !hasCommand(e, kind) {
			return entryFate{}
		}
		used = true
		return fate
	}
}
