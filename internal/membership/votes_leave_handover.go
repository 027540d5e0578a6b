package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/consensus/replica"
)

// voteHandover is the state of one call of departure.leave.
type voteHandover struct {
	*departure
	r            *replica.Replica
	self         string // this server's ID
	drainTimeout time.Duration
	presumedLost bool // the volume ends with the replica

	stallTimer  *time.Timer // ends the handover; progress restarts it
	lastWaitEnd time.Time   // no wait goes beyond it, so that the stop meets its deadline

	polled  bool // a registry request has succeeded or failed
	restart restartStatus
	leaving bool // as announced to the other members

	members   replica.Members // the latest configuration
	progress  replica.Members // the configuration that last restarted stallTimer
	voter     bool            // this server has a vote in members
	lastVoted time.Time       // when voter was last true, or when run began
}

// run returns when this server may stop, or ctx ends. drained is closed when the node's jobs have ended.
func (h *voteHandover) run(ctx context.Context, statuses <-chan restartStatus, drained <-chan struct{}) {
	ticker := time.NewTicker(busyInterval)
	defer ticker.Stop()
	h.progress, h.lastVoted = h.r.Members(), time.Now()
	canSave := sync.OnceValue(func() bool {
		_, err := h.cfg.Data.Check()
		return err == nil
	})
	for done := false; !done; {
		raftChanged := h.r.Change()
		h.readMembers()
		if h.polled && h.advance(ctx, drained == nil, canSave) {
			return
		}
		select {
		case status := <-statuses:
			done = h.applyStatus(ctx, status)
		case <-drained:
			drained = nil
		case <-ticker.C:
		case <-raftChanged:
		case <-ctx.Done():
			h.warnIfVoteIsLost(ctx)
			return
		}
	}
}

// startWait publishes the end of the next wait, and returns its length.
func (h *voteHandover) startWait() time.Duration {
	timeout := min(leaveTimeout(h.restart, h.drainTimeout), time.Until(h.lastWaitEnd))
	h.local.setGraceDeadline(time.Now().Add(timeout))
	return timeout
}

// readMembers reads the latest configuration, and restarts the wait if it shows progress.
func (h *voteHandover) readMembers() {
	h.members = h.r.Members()
	if !slices.Equal(h.members.VoterIDs(), h.progress.VoterIDs()) ||
		(h.restart == leavesPermanently && !slices.Equal(h.members.All(), h.progress.All())) {
		h.progress = h.members
		h.stallTimer.Reset(h.startWait())
	}
	_, h.voter = h.members.Has(h.self)
	if h.voter {
		h.lastVoted = time.Now()
	}
}

// advance takes the next step for this server's role, and reports whether the server may stop.
func (h *voteHandover) advance(ctx context.Context, drained bool, canSave func() bool) bool {
	switch {
	case !h.voter:
		if !h.leaving {
			h.leaving = true
			h.announceLeaving(true, h.local.isLeavingForGood())
		}
		// A leader gives up a promotion after actionTimeout, so a longer wait for its response is useless.
		return h.needsNoVote(ctx, h.r) || time.Since(h.lastVoted) > h.cfg.extendTimeout(actionTimeout)
	case h.members.Voters() == 1:
		// While its jobs run, the only voter may still admit and promote a successor, and must then not exit.
		return drained && h.isLastToStop(h.members, canSave)
	}
	if leader, known := h.roster.address(h.r.Leader()); h.leaving && known && h.r.Leader() != h.self {
		h.discovery.probe(ctx, []string{leader}) // wakes the leader's reconciler
	}
	return false
}

// applyStatus acts on the registry's first failure and on its first response, and reports whether this server may stop with its vote.
func (h *voteHandover) applyStatus(ctx context.Context, status restartStatus) bool {
	if h.restart != restartUnknown || (h.polled && status == restartUnknown) {
		return false
	}
	h.restart, h.polled = status, true
	h.leaving = h.leaving || status == leavesPermanently || h.hasReplacement(ctx, h.r)
	h.announceLeaving(h.leaving, status == leavesPermanently || h.presumedLost)
	if !h.leaving && status == restartsWithDisk {
		return true
	}
	if status != restartUnknown {
		h.stallTimer.Reset(h.startWait())
	}
	return false
}

// warnIfVoteIsLost logs a handover that has stalled, unless the vote will return with the data directory.
func (h *voteHandover) warnIfVoteIsLost(ctx context.Context) {
	if h.restart != restartsWithDisk && h.voter && context.Cause(ctx) == errHandoverStalled && h.members.Voters() > 1 {
		message := "stopping with a vote that this node could not pass to another member; the cluster loses that vote"
		if !h.cfg.Ephemeral { // an ephemeral node declares its directory lost when it has stopped
			message += " unless a node starts with this data directory again"
		}
		h.cfg.Logger.Warn(message)
	}
}
