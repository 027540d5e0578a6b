package failover

import (
	"context"
	"slices"
	"sync"
	"time"
)

// A voter that refuses a pre-vote is asked again, because it may be about to lose the leader too (rule 23).
// The pause doubles from the first to the last value.
const (
	firstAskPause = 2 * time.Millisecond
	lastAskPause  = 250 * time.Millisecond
)

// turnPause separates the campaigns of the voters, which lose their leader at the same moment. It is
// longer than an election on a LAN.
const turnPause = 15 * time.Millisecond

// preVoteAnswer is a voter's latest response to a pre-vote request. A failed request is a refusal.
type preVoteAnswer struct {
	voter   string
	granted bool
	term    uint64
}

// campaign starts an election whenever this voter has lost its leader and a majority agrees.
func (d *Detector) campaign(ctx context.Context) {
	for ctx.Err() == nil {
		change, raftChange := d.change(), d.cfg.Raft.Change()
		v := d.cfg.Raft.View()
		d.mu.Lock()
		wants, deferral := d.wantsElection(v), time.Until(d.deferredUntil)
		d.mu.Unlock()
		if wants {
			sleep(ctx, d.untilTurn(v))
			d.runPreVote(ctx, v)
			continue
		}
		var resume <-chan time.Time
		if deferral >= 0 {
			resume = time.After(deferral + 1)
		}
		select {
		case <-resume:
		case <-change:
		case <-raftChange:
		case <-ctx.Done():
		}
	}
}

// untilTurn returns how long this voter lets those with lower IDs go first.
func (d *Detector) untilTurn(v View) (wait time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range v.Voters {
		if id < d.cfg.Self && id != d.leader {
			wait += turnPause
		}
	}
	return wait
}

// wantsElection reports whether this server should ask for pre-votes now. d.mu is held.
func (d *Detector) wantsElection(v View) bool {
	return !v.Leads && !v.Stopping && slices.Contains(v.Voters, d.cfg.Self) &&
		d.lostLeader() && time.Now().After(d.deferredUntil) &&
		d.hasMajority(v, func(id string) bool { return !d.unreachable(id, v.Term) })
}

// runPreVote asks all voters until a majority agrees, and then starts the election. It gives up when
// the reason for it has passed, or when the term or the voters change.
func (d *Detector) runPreVote(ctx context.Context, began View) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan preVoteAnswer)
	askAll := sync.OnceFunc(func() {
		for _, id := range d.otherVoters(began) {
			d.work.Go(func() { d.askVoter(ctx, id, began.Term+1, answers) })
		}
	})
	latest := map[string]preVoteAnswer{}
	for {
		change, raftChange := d.change(), d.cfg.Raft.Change()
		v := d.cfg.Raft.View()
		d.mu.Lock()
		if v.Term != began.Term || !slices.Equal(v.Voters, began.Voters) || !d.wantsElection(v) {
			d.mu.Unlock()
			return
		}
		if d.hasMajority(v, func(id string) bool { return latest[id].granted }) {
			reason := d.reason()
			stored := d.beginVote(d.cfg.Self) // under the lock, or PreVote could grant another candidate now
			d.mu.Unlock()
			cancel()
			d.cfg.Logger.Debug("starting an election", "reason", reason, "after_term", v.Term)
			d.cfg.Raft.Campaign(v.Term, highestTerm(latest))
			stored(true)
			return
		}
		d.mu.Unlock()
		askAll()
		select {
		case a := <-answers:
			latest[a.voter] = a
		case <-change:
		case <-raftChange:
		case <-ctx.Done():
			return
		}
	}
}

// askVoter asks one voter for its pre-vote until ctx ends. It keeps asking after a grant, so that a
// voter that hears the leader again withdraws it.
func (d *Detector) askVoter(ctx context.Context, id string, term uint64, answers chan<- preVoteAnswer) {
	for pause := firstAskPause; ; pause = min(2*pause, lastAskPause) {
		d.countAsking(id, 1)
		granted, peerTerm, err := d.cfg.Peers.PreVote(id, term)
		if err != nil {
			// The network may have failed for all servers. When it returns, the leader should be heard first.
			granted, peerTerm, pause = false, 0, lastAskPause
		}
		if peerTerm > term {
			term = peerTerm + 1
		}
		select {
		case answers <- preVoteAnswer{id, granted, peerTerm}:
		case <-ctx.Done():
		}
		d.countAsking(id, -1)
		if !sleep(ctx, pause) {
			return
		}
	}
}

func (d *Detector) countAsking(id string, delta int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peer(id).asking += delta
}

// highestTerm returns the highest term that a voter has reported. It may have voted in that term.
func highestTerm(answers map[string]preVoteAnswer) (term uint64) {
	for _, a := range answers {
		term = max(term, a.term)
	}
	return term
}

// reason says why the leader counts as lost. d.mu is held.
func (d *Detector) reason() string {
	switch {
	case d.leader == "":
		return "no leader is known"
	case d.crashed:
		return "the leader refuses connections"
	case d.silent:
		return "the leader is silent"
	default:
		return "the leader is unreachable"
	}
}
