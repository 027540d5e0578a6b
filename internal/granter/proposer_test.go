package granter

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/internal/state"
)

// logFunc is a Log that answers at once.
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
	p.withdraw(q) // has no effect any more
	if len(got) > 0 {
		t.Error("done was called twice")
	}
	return err
}

// What is queued when the log has said that the term is over is not appended: the
// node may lead again, in another term.
func TestProposer_NothingFollowsTheEndOfTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		appended, over := 0, 0
		p := newProposer(1, logFunc(func() ([]state.Result, error) { appended++; return nil, errNotLeading }), func() { over++ })
		t.Cleanup(p.close)
		for range 3 {
			if err := proposeOne(t, p); !errors.Is(err, ErrNotAppended) {
				t.Errorf("got %v, want %v", err, ErrNotAppended)
			}
		}
		if appended != 1 || over != 1 {
			t.Errorf("got %d entries and told %d times that the term is over, want 1 and 1", appended, over)
		}
	})
}

// An answer of the log that fits no entry is an unknown outcome.
func TestProposer_StrangeAnswersAreUnknown(t *testing.T) {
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
