package failover

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// A voter that refuses a pre-vote is asked again, because it may be about to lose the leader too (rule 23).
// The pause doubles from the minimum to the maximum.
const (
	minPreVotePause = 2 * time.Millisecond
	maxPreVotePause = 250 * time.Millisecond
)

// campaignStagger is the delay between the campaigns of successive voters, which all lose their leader at the same
// moment. It is longer than an election on a LAN.
const campaignStagger = 15 * time.Millisecond

// preVoteResponse is a voter's latest response to a pre-vote request. A failed request is a refusal.
type preVoteResponse struct {
	voter   string
	granted bool
	term    uint64
}

// campaignLoop starts an election whenever this voter has lost its leader and a majority agrees.
func (d *Detector) campaignLoop(ctx context.Context) {
	for ctx.Err() == nil {
		change, raftChange := d.changeSignal(), d.cfg.Raft.Change()
		v := d.cfg.Raft.View()
		d.mu.Lock()
		wants, deferral := d.wantsElection(v), time.Until(d.campaignDeferredUntil)
		d.mu.Unlock()
		if wants {
			wait.Sleep(ctx, d.campaignDelay(v))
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

// Campaigns returns how many elections this server has started because it had no leader.
func (d *Detector) Campaigns() uint64 { return d.campaigns.Load() }

// campaignDelay returns how long this voter waits before it campaigns, so that voters with lower IDs can go first.
func (d *Detector) campaignDelay(v View) (wait time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range v.Voters {
		if id < d.cfg.Self && id != d.leader {
			wait += campaignStagger
		}
	}
	return wait
}

// backOffCampaign postpones the next campaign by a random time, after the candidate that this server voted for has not
// won. Rivals that cannot reach each other could otherwise split the vote in every term (rule 29). The range doubles
// with the second and the third failure in a row. d.mu is held.
func (d *Detector) backOffCampaign() {
	limit := (d.cfg.Timeout/5 + d.longestRoundTrip()) << min(d.failedVotes, 2)
	d.failedVotes++
	d.campaignDeferredUntil = time.Now().Add(rand.N(limit))
}

// wantsElection reports whether this server should ask for pre-votes now. d.mu is held.
func (d *Detector) wantsElection(v View) bool {
	mayCampaign := !v.Leads && !v.Ineligible && slices.Contains(v.Voters, d.cfg.Self)
	return mayCampaign && d.lostLeader() && time.Now().After(d.campaignDeferredUntil) &&
		d.hasMajority(v, func(id string) bool { return !d.isUnreachable(id, v.Term) })
}

// runPreVote requests pre-votes from all voters until a majority agrees, and then starts the election. It gives up when
// this server no longer wants an election, or when the term or the voters change.
func (d *Detector) runPreVote(ctx context.Context, initial View) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make(chan preVoteResponse)
	requestAll := sync.OnceFunc(func() {
		for _, id := range d.otherVoters(initial) {
			d.goroutines.Go(func() { d.requestPreVote(ctx, id, initial.Term+1, responses) })
		}
	})
	latest := map[string]preVoteResponse{}
	for {
		change, raftChange := d.changeSignal(), d.cfg.Raft.Change()
		v := d.cfg.Raft.View()
		d.mu.Lock()
		if v.Term != initial.Term || !slices.Equal(v.Voters, initial.Voters) || !d.wantsElection(v) {
			d.mu.Unlock()
			return
		}
		if d.hasMajority(v, func(id string) bool { return latest[id].granted }) {
			reason := d.electionReason()
			endVote := d.beginVoteLocked() // call this under the lock, or PreVote could grant a pre-vote to another candidate now
			d.mu.Unlock()
			cancel()
			d.cfg.Logger.Debug("starting an election", "reason", reason, "after_term", v.Term)
			d.campaigns.Add(1)
			d.cfg.Raft.Campaign(v.Term, highestTerm(latest))
			endVote(true)
			return
		}
		d.mu.Unlock()
		requestAll()
		select {
		case a := <-responses:
			latest[a.voter] = a
		case <-change:
		case <-raftChange:
		case <-ctx.Done():
			return
		}
	}
}

// requestPreVote asks one voter for its pre-vote until ctx ends. It keeps asking after the voter has agreed, so that
// the voter can withdraw its pre-vote if it hears from the leader again.
func (d *Detector) requestPreVote(ctx context.Context, id string, term uint64, responses chan<- preVoteResponse) {
	for pause := minPreVotePause; ; pause = min(2*pause, maxPreVotePause) {
		d.addPreVotesInFlight(id, 1)
		sent := time.Now()
		granted, peerTerm, err := d.cfg.Peers.PreVote(id, term)
		if err != nil {
			// The network may have failed for all servers. Use the longest pause, so that the leader is heard first
			// when the network recovers.
			granted, peerTerm, pause = false, 0, maxPreVotePause
		} else if d.recordRoundTrip(id, sent) {
			d.requestMeasurement(id)
		}
		if peerTerm > term {
			term = peerTerm + 1
		}
		select {
		case responses <- preVoteResponse{id, granted, peerTerm}:
		case <-ctx.Done():
		}
		d.addPreVotesInFlight(id, -1)
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

func (d *Detector) addPreVotesInFlight(id string, delta int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peer(id).preVotesInFlight += delta
}

// highestTerm returns the highest term that any voter has reported. That voter may already have voted in the term.
func highestTerm(responses map[string]preVoteResponse) (term uint64) {
	for _, a := range responses {
		term = max(term, a.term)
	}
	return term
}

// electionReason says why the leader counts as lost. d.mu is held.
func (d *Detector) electionReason() string {
	switch {
	case d.leader == "":
		return "no leader is known"
	case d.leaderCrashed:
		return "the leader refuses connections"
	case d.leaderSilent:
		return "the leader is silent"
	default:
		return "the leader is unreachable"
	}
}
