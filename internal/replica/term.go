package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftshim"
	"github.com/raftlease/raftlease/internal/state"
)

const (
	confirmLimit  = time.Second           // of one confirm round
	epochTimeout  = time.Second           // to get the Epoch entry into raft's queue
	takeOverPause = 50 * time.Millisecond // between two tries to take over
)

// serveTerms keeps a granter for as long as raft leads, a new one for every term.
// raft's channel tells only its latest edge, so that a leadership lost and won
// again may look like nothing; what counts is the term (case 27).
func (r *Replica) serveTerms() {
	retry := time.NewTimer(0)
	defer retry.Stop()
	var g *granter.Granter
	for {
		var over <-chan struct{}
		if g != nil {
			over = g.Done()
		}
		select {
		case <-r.raft.LeaderCh():
		case <-over:
		case <-retry.C:
		case <-r.ctx.Done():
			r.retire(g)
			return
		}
		leads := r.raft.State() == raft.Leader
		if g != nil && !g.Over() && leads && r.raft.CurrentTerm() == g.Term() {
			continue
		}
		r.retire(g)
		g = nil
		if !leads {
			continue
		}
		var err error
		if g, err = r.takeOver(); err != nil {
			r.log.Debug("start serving as leader", "err", err)
			retry.Reset(takeOverPause)
		}
	}
}

// takeOver proposes Epoch and, once that is applied, makes a granter for the term
// it tells. Nothing is served before: the state may lack what an earlier leader
// acknowledged (rule 3).
func (r *Replica) takeOver() (*granter.Granter, error) {
	term, err := r.epoch()
	if err != nil {
		return nil, fmt.Errorf("propose epoch: %w", err)
	}
	g := granter.New(granter.Config{
		Term:    term,
		Clock:   r.cfg.Granter,
		Confirm: r.confirmer(term),
		Log:     raftLog{r.shim},
		Quota:   r.cfg.Quota,
		Ended:   r.cfg.Machine.Ended,
		Metrics: r.metrics,
		Logger:  r.log.Named("granter"),
	})
	r.cfg.Machine.Follow(g)
	r.ceiling.Store(&ceiling{term: term, ttl: r.cfg.Machine.Longest(), pending: map[time.Duration]int{}})
	r.setServing(g)
	r.log.Info("serving as leader", "term", term)
	return g, nil
}

// epoch has an Epoch entry applied and returns its term. The first one of a cluster that
// follows another one comes when all grants of that one are over, and says at which token
// this one begins (G1, G2).
func (r *Replica) epoch() (term uint64, err error) {
	c := state.Command{Kind: state.KindEpoch}
	if left := r.Waits(); left > 0 {
		return 0, fmt.Errorf("leases of the previous cluster may be valid for another %v", left)
	}
	if !r.begun() { // after a restart, the first Epoch may be in the log and not applied yet
		if err := r.raft.Barrier(epochTimeout).Error(); err != nil {
			return 0, err
		}
	}
	if !r.begun() && r.cfg.Found.Token != nil {
		if c.Token, err = r.cfg.Found.Token(r.ctx, r.raft.CurrentTerm(), r.cfg.Machine.NextToken()); err != nil {
			return 0, err
		}
	}
	f := r.raft.Apply(state.EncodeEntry(state.Entry{Commands: []state.Command{c}}), epochTimeout)
	if err := f.Error(); err != nil {
		return 0, err
	}
	results, ok := f.Response().([]state.Result)
	if !ok || len(results) != 1 {
		return 0, fmt.Errorf("unexpected state machine response %v", f.Response())
	}
	return results[0].Term, nil
}

// Waits returns for how long this server may not serve as leader yet, because grants of the
// cluster before may still be believed.
func (r *Replica) Waits() time.Duration {
	if r.begun() {
		return 0
	}
	return max(0, r.began+r.cfg.Found.Wait-r.cfg.Granter())
}

// begun reports whether an Epoch of this cluster was applied.
func (r *Replica) begun() bool { return r.cfg.Machine.Index() > r.cfg.Found.Index }

// retire ends g and waits for what it started.
func (r *Replica) retire(g *granter.Granter) {
	if g == nil {
		return
	}
	r.setServing(nil)
	g.Close()
	r.log.Info("no longer serving as leader", "term", g.Term())
}

func (r *Replica) setServing(g *granter.Granter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leading.Store(g)
	if r.led = time.Now(); g == nil {
		r.led = time.Time{}
	}
	r.broadcast()
}

// serving returns the granter while this server leads, else nil.
func (r *Replica) serving() *granter.Granter {
	if g := r.leading.Load(); g != nil && !g.Over() {
		return g
	}
	return nil
}

// Use returns how much there is of what a leader bounds; false when this server does not serve.
func (r *Replica) Use() (use granter.Use, leads bool) {
	if g := r.serving(); g != nil {
		return g.Use(), true
	}
	return granter.Use{}, false
}

// raftLog lets a granter append to raft's log.
type raftLog struct{ shim *raftshim.Server }

var errTransferring = errors.New("leadership transfer in progress")

// appendTimeout is the longest time until an entry is in raft's queue.
const appendTimeout = 2 * time.Second

// Append implements granter.Log. Of raft's errors only these two say that
// nothing was appended.
func (l raftLog) Append(entry []byte) (wait func() ([]state.Result, error)) {
	if !l.shim.BeginProposal() {
		return func() ([]state.Result, error) { return nil, errors.Join(granter.ErrNotAppended, errTransferring) }
	}
	f := l.shim.Raft().Apply(entry, appendTimeout)
	return func() ([]state.Result, error) {
		defer l.shim.EndProposal()
		switch err := f.Error(); {
		case errors.Is(err, raft.ErrNotLeader):
			return nil, errors.Join(granter.ErrNotAppended, granter.ErrTermOver, err)
		case errors.Is(err, raft.ErrEnqueueTimeout):
			return nil, errors.Join(granter.ErrNotAppended, err)
		case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
			return nil, errors.Join(granter.ErrTermOver, err)
		case err != nil:
			return nil, err
		}
		switch answer := f.Response().(type) {
		case []state.Result:
			return answer, nil
		case error:
			return nil, answer
		default:
			return nil, fmt.Errorf("unexpected state machine response of type %T", answer)
		}
	}
}
