package granter

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// logFunc is a Log whose entries all have the outcome that the function returns.
type logFunc func() ([]state.Result, error)

// Append implements Log.
func (f logFunc) Append([]byte) func() ([]state.Result, error) { return f }

// proposeOne returns the outcome of one command.
func proposeOne(t *testing.T, p *proposer) error {
	t.Helper()
	got := make(chan error, 2)
	q := &proposal{cmds: []state.Command{{Kind: state.KindEpoch}}, done: func(_ []state.Result, err error) { got <- err }}
	if p.propose(q) != nil {
		t.Fatal("propose: got refused, want taken")
	}
	err := <-got
	synctest.Wait()
	p.withdraw(q) // has no effect, because q is already complete
	if len(got) > 0 {
		t.Error("done was called twice")
	}
	return err
}

// Nothing is appended after the log has reported the end of the term, because the node may lead again in a later one.
func TestProposer_NothingFollowsTheEndOfTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		appended, over := 0, 0
		p := newProposer(1, logFunc(func() ([]state.Result, error) {
			appended++
			return nil, errNotLeading
		}), func() { over++ })
		t.Cleanup(p.close)
		for range 3 {
			if err := proposeOne(t, p); !errors.Is(err, ErrNotAppended) {
				t.Errorf("got %v, want %v", err, ErrNotAppended)
			}
		}
		if appended != 1 || over != 1 {
			t.Errorf("got %d entries and %d reports that the term is over, want 1 and 1", appended, over)
		}
	})
}

// If the number of results does not match the entry, the outcome is unknown.
func TestProposer_WrongResultCountIsAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, rs := range [][]state.Result{nil, make([]state.Result, 2)} {
			p := newProposer(1, logFunc(func() ([]state.Result, error) { return rs, nil }), func() { t.Error("the term is over") })
			if err := proposeOne(t, p); err == nil || errors.Is(err, ErrNotAppended) {
				t.Errorf("%d results: got %v, want an error of an unknown outcome", len(rs), err)
			}
			p.close()
		}
	})
}

// gatedLog is a Log that counts its entries. Each entry stays in flight until gate is closed, and then fails with
// ErrNotAppended.
type gatedLog struct {
	entryCount atomic.Int32
	gate       chan struct{}
}

// Append implements Log.
func (l *gatedLog) Append([]byte) func() ([]state.Result, error) {
	l.entryCount.Add(1)
	return func() ([]state.Result, error) {
		<-l.gate
		return nil, ErrNotAppended
	}
}

func TestProposer_OnlyFullEntriesFollowOneInFlight(t *testing.T) {
	for data, want := range map[int]struct{ inFlight, all int32 }{1: {1, 2}, maxEntryBytes: {maxEntriesInFlight, 10}} {
		synctest.Test(t, func(t *testing.T) {
			log := &gatedLog{gate: make(chan struct{})}
			p := newProposer(1, log, func() {})
			defer p.close()
			for range 10 {
				put := state.Command{Kind: state.KindPut, Data: make([]byte, data)}
				if err := p.propose(&proposal{cmds: []state.Command{put}, done: func([]state.Result, error) {}}); err != nil {
					t.Error(err)
				}
				synctest.Wait()
			}
			inFlight := log.entryCount.Load()
			close(log.gate)
			synctest.Wait()
			if all := log.entryCount.Load(); inFlight != want.inFlight || all != want.all {
				t.Errorf("commands with %d bytes: got %d entries in flight and %d in all, want %+v", data, inFlight, all, want)
			}
		})
	}
}

func TestGranter_EntriesArePacked(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.log.latency = 5 * time.Millisecond
		before := w.entryCount()
		var wg sync.WaitGroup
		for i := range 1000 {
			wg.Go(func() { w.wantToken(w.do(acquireReq(fmt.Sprint("a", i), "x", ttl))) })
		}
		wg.Wait()
		if n := w.entryCount() - before; n > 20 {
			t.Errorf("entries for 1000 acquires at once: got %d, want 20 at most", n)
		}
		w.log.mu.Lock()
		defer w.log.mu.Unlock()
		if w.log.peakInFlight > maxEntriesInFlight {
			t.Errorf("in flight: got %d, want %d at most", w.log.peakInFlight, maxEntriesInFlight)
		}
		for _, a := range w.log.entries {
			if len(a.entry.Commands) > maxEntryCommands {
				t.Errorf("an entry has %d commands, want %d at most", len(a.entry.Commands), maxEntryCommands)
			}
		}
	})
}

func TestGranter_EntriesAreBoundedInBytes(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		var wg sync.WaitGroup
		for range 64 {
			wg.Go(func() {
				w.wantOK(w.do(Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: make([]byte, 30<<10)}))
			})
		}
		wg.Wait()
		for _, a := range w.log.history() {
			if n := len(state.EncodeEntry(a.entry)); n > maxEntryBytes+64 {
				t.Errorf("an entry has %d bytes, want about %d at most", n, maxEntryBytes)
			}
		}
	})
}
