package membership

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/membership/votes"
)

// maxServers limits the size of a cluster. Without this limit, a peer that reports a new server ID on every probe would
// add members forever.
const maxServers = 256

// reconciler changes the Raft configuration while this server leads, and tracks whether a change is due. Only Run may
// call reconcileMembers and shedLeadership. The other methods are safe for concurrent use.
type reconciler struct {
	cfg          *Config
	ids          *identityStore
	local        *localNode
	roster       *roster
	discovery    *discovery
	recordKeeper *recordKeeper

	// changeSemaphore is held during a change of the members and the writes of the record that belong to it. It is a
	// semaphore and not a mutex, because the holder waits for other nodes.
	changeSemaphore chan struct{}
	wakeups         chan struct{} // capacity 1; see wakeIfDue
	overloaded      condition     // set while this leader is starved of CPU and another voter is not; only Run uses it
	catchUpTarget   catchUpTarget // only Run uses it

	mu        sync.Mutex
	changeDue bool   // a probe or a removal has called for a change since Run last checked
	converged bool   // this server leads, and has no change to make
	candidate string // the server that this leader is promoting; see departure.needsNoVote
}

// noticeProbe marks a membership change as due after a probe. It does so if the sender needs a change, or if the sender
// is a standby that may be about to get a vote.
func (rc *reconciler) noticeProbe(needsChange, isStandby bool) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.changeDue = rc.changeDue || needsChange || (isStandby && !rc.converged)
}

// requestChange marks a change as due, and wakes Run.
func (rc *reconciler) requestChange() {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.changeDue = true
	wait.Wake(rc.wakeups)
}

// wakeIfDue wakes an idle Run if a change is due or this server is leaving. Callers set that state before they call it,
// so no wakeup is lost.
func (rc *reconciler) wakeIfDue() {
	leaving := rc.local.isLeaving()
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if rc.changeDue || leaving {
		wait.Wake(rc.wakeups)
	}
}

// takeChangeDue reports whether a membership change is due, and clears the flag. It always returns true while this
// server is leaving.
func (rc *reconciler) takeChangeDue() bool {
	rc.mu.Lock()
	due := rc.changeDue
	rc.changeDue = false
	rc.mu.Unlock()
	return due || rc.local.isLeaving()
}

func (rc *reconciler) setConverged(converged bool) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.converged = converged
}

func (rc *reconciler) setCandidate(serverID string) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.candidate = serverID
}

// rulesOutPromotion reports whether this leader is not about to give a vote to the sender of a probe.
func (rc *reconciler) rulesOutPromotion(from Server) bool {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.candidate != from.ID && (rc.converged || from.Leaving)
}

// reconcileMembers admits joining servers, and moves the voters one step toward the desired set. probed is the
// configuration from before the probes were sent. more means that another step may follow soon. An error is fatal.
func (rc *reconciler) reconcileMembers(
	ctx context.Context, r *replica.Replica, probed replica.Members, responses map[string]ProbeResponse,
) (more bool, err error) {
	select {
	case rc.changeSemaphore <- struct{}{}:
		defer func() { <-rc.changeSemaphore }()
	default: // an operator is removing a member
		return true, nil
	}
	basis, settled := currentLeaderConfig(r)
	if !settled || basis.Index != probed.Index { // a response from before a removal would undo that removal
		return true, nil
	}
	// A leaving voter has little time, and the registry may be slow, so the usual refresh of the cluster record is
	// postponed. That is safe, because the write that announces the next change also drops the outdated set of voters.
	if rc.anyVoterLeaving(responses) {
		if rc.admitJoiners(ctx, r, basis, responses) || rc.moveVote(ctx, r, basis, responses) {
			return true, nil
		}
		if now, settled := currentLeaderConfig(r); !settled || now.Index != basis.Index { // a change may be in flight
			return true, nil
		}
		return false, rc.recordKeeper.refresh(ctx, basis.term)
	}
	if err := rc.recordKeeper.refresh(ctx, basis.term); err != nil {
		return false, err
	}
	if rc.admitJoiners(ctx, r, basis, responses) {
		return true, nil
	}
	// While the record cannot be written, no vote moves, and all leases continue.
	return rc.recordKeeper.isWritable() && rc.moveVote(ctx, r, basis, responses), nil
}

// anyVoterLeaving reports whether a voter, possibly this server, is waiting to give up its vote.
func (rc *reconciler) anyVoterLeaving(responses map[string]ProbeResponse) bool {
	leaving := map[string]bool{rc.ids.serverID(): rc.local.isLeaving()}
	for _, resp := range responses {
		leaving[resp.From.ID] = resp.From.Leaving
	}
	return slices.ContainsFunc(rc.roster.voters(), func(s Member) bool { return leaving[s.ID] })
}

// admitJoiners adds the joining servers as standbys, and reports whether it tried to add any.
func (rc *reconciler) admitJoiners(
	ctx context.Context, r *replica.Replica, basis leaderConfig, responses map[string]ProbeResponse,
) (admitted bool) {
	for addr, resp := range responses {
		member, _ := basis.Has(resp.From.ID)
		if member || len(basis.All()) >= maxServers || !mayAdmit(resp, rc.ids.clusterID()) {
			continue
		}
		err := r.Add(ctx, resp.From.ID, basis.Members)
		rc.logChange(resp.From, votes.Standby, err)
		rc.roster.learn(selfReport(resp, addr)) // callers may need the new member's address before the next round
		// Stop if the configuration changed in any other way, because the remaining responses may predate a removal.
		next, settled := currentLeaderConfig(r)
		if err != nil || !settled || !slices.Equal(next.All(), append(basis.All(), resp.From.ID)) {
			return true
		}
		basis, admitted = next, true
	}
	return admitted
}

// mayAdmit reports whether the sender of resp is ready to join the cluster. A leader that cannot write the record
// admits it too: a joining server has just read the record, so it can relay the leader's writes.
func mayAdmit(resp ProbeResponse, clusterID string) bool {
	return resp.Joining && resp.Cluster == clusterID && resp.From.Incarnation > 0
}

// moveVote makes the next change that package votes proposes, and reports whether another may follow soon.
func (rc *reconciler) moveVote(
	ctx context.Context, r *replica.Replica, basis leaderConfig, responses map[string]ProbeResponse,
) (more bool) {
	policy, agreed := votePolicy(rc.cfg.ownPolicy(rc.local.describe()), rc.roster.voters(), responses)
	if !agreed {
		return false
	}
	members := rc.assessMembers(ctx, r, policy.Founders, responses)
	for _, step := range policy.Steps(members) {
		if checkMajority(rc.votersAfter(step), rc.ids.serverID(), responses) != nil {
			continue
		}
		if step.To == votes.Voter {
			rc.setCandidate(step.ID)
			defer rc.setCandidate("")
			if !rc.confirmStaying(ctx, step.ID) {
				return true
			}
		}
		return rc.applyStep(ctx, r, step, basis) == nil
	}
	// A lagging standby may be about to catch up.
	return slices.ContainsFunc(members, func(s votes.Member) bool { return s.Lagging && !s.Voter })
}

// confirmStaying probes a server again before its promotion, and reports whether it can take a vote. Its response in
// the last round may be a second old, and in a scale-down many servers stop within that time.
func (rc *reconciler) confirmStaying(ctx context.Context, serverID string) bool {
	addr, _ := rc.roster.address(serverID)
	resp := rc.discovery.probe(ctx, []string{addr})[addr]
	return resp.From.ID == serverID && !resp.From.Leaving
}

// isWaitingForVoter reports whether a voter did not respond, but has not yet been silent long enough to lose its vote.
// During that time the leader cannot confirm to any standby that it needs no vote.
func (rc *reconciler) isWaitingForVoter(responses map[string]ProbeResponse) bool {
	if !rc.cfg.hasRegistry() {
		return false
	}
	absent := unresponsiveMembers(rc.roster.voters(), rc.ids.serverID(), responses)
	return slices.ContainsFunc(absent, func(s Member) bool { return rc.roster.silentFor(s.ID) < silenceLimit })
}

const (
	// starvationDelay is the scheduling delay at which a node warns, and a leader looks for a successor.
	starvationDelay = 150 * time.Millisecond
	// successorDelayFactor is the factor by which a successor's scheduling delay has to be lower than the leader's.
	successorDelayFactor = 4
)

var errStarved = errors.New("starved")

// shedLeadership transfers leadership from a leader that is starved of CPU to a voter that is clearly less loaded. That
// matters because every renewal in the cluster waits for the leader's scheduler. The starvation must first last for
// several rounds: when load rises on all nodes, they do not all report it at the same time.
func (rc *reconciler) shedLeadership(ctx context.Context, r *replica.Replica, responses map[string]ProbeResponse) {
	delay := rc.cfg.Lag.Delay()
	successor, ok := chooseSuccessor(delay, responses, isVoterFunc(r))
	if !ok || !r.Serves() {
		rc.overloaded.observe(nil)
		return
	}
	rc.overloaded.observe(errStarved)
	if rc.overloaded.duration() < 2*probeInterval {
		return
	}
	rc.overloaded.observe(nil)
	rc.cfg.Logger.Info("transferring leadership to a less loaded voter",
		"to", successor.Node, "scheduling_delay", delay.Round(time.Millisecond))
	r.CountForcedTransfer()
	rc.cfg.logRetryable("transfer leadership", r.Yield(ctx, r.Stats().Term, successor.ID))
}

// chooseSuccessor returns the voter that should take over from a leader with this scheduling delay, if there is one.
func chooseSuccessor(
	leaderDelay time.Duration, responses map[string]ProbeResponse, isVoter func(serverID string) bool,
) (best Server, ok bool) {
	if leaderDelay < starvationDelay {
		return Server{}, false
	}
	for _, resp := range responses {
		s := resp.From
		eligible := isVoter(s.ID) && !s.Leaving && s.SchedulingDelay*successorDelayFactor < leaderDelay
		if eligible && (!ok || s.SchedulingDelay < best.SchedulingDelay) {
			best, ok = s, true
		}
	}
	return best, ok
}
