package membership

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/consensus/replica"
)

const (
	// voteHandoverTimeout is how long a server that will restart tries to hand over its vote. The timeout restarts when
	// the voters change, because servers that stop together hand over their votes one at a time.
	voteHandoverTimeout = 5 * time.Second
	// stopMargin, added to three times the drain timeout, is the deadline of a stop.
	stopMargin = 10 * time.Second
	// finalStepsTime is the end of a stop, in which a node waits for no other. It allows retireTimeout for saving the
	// data and again for resigning, and a second each for closing the server and flushing the log.
	finalStepsTime = 2*retireTimeout + 2*time.Second
	// restartStatusRetryInterval is the time between two attempts to learn the restartStatus from the registry.
	restartStatusRetryInterval = time.Second
)

var errHandoverStalled = errors.New("the handover of this node's vote has stalled")

// restartStatus is the registry's statement on whether a stopping node will restart with its data directory.
type restartStatus int

const (
	restartUnknown restartStatus = iota // the registry has not responded
	restartsWithDisk
	leavesPermanently
)

// leaveTimeout returns how long a stopping voter waits for the next membership change. An unknown status is treated as a
// lost volume: a needless wait costs only seconds, but stopping too early can cost the cluster its majority.
func leaveTimeout(restart restartStatus, drainTimeout time.Duration) time.Duration {
	if restart == restartsWithDisk {
		return min(drainTimeout, voteHandoverTimeout)
	}
	return drainTimeout * 5 / 2
}

// departure hands over the vote of a stopping node. It publishes its state through localNode.setLeaving.
type departure struct {
	cfg        *Config
	ids        *identityStore
	local      *localNode
	roster     *roster
	discovery  *discovery
	reconciler *reconciler
}

// leave implements Membership.Leave. What the node waits for depends on its role:
//
//   - A voter whose disk will return waits until a non-voter has taken its vote, or the voters have not changed for
//     leaveTimeout. If there is no non-voter, it does not wait.
//   - A voter whose disk will not return, or whose registry does not respond, waits until the leader has made it a
//     non-voter, or the members have not changed for leaveTimeout.
//   - A non-voter waits until the leader has confirmed that it is not about to make this node a voter, or 5 s have
//     passed.
//   - The last voter, if its disk will not return, waits until a non-voter has taken its vote, or all other members
//     have left the cluster, or the members have not changed for leaveTimeout. If it can save the data, it does not
//     wait for a member that has been unreachable for 5 s.
func (d *departure) leave(ctx context.Context, r *replica.Replica, drainTimeout time.Duration, drained <-chan struct{}) {
	if !d.cfg.hasRegistry() {
		return
	}
	h := &voteHandover{departure: d, r: r, drainTimeout: drainTimeout}
	h.lastWaitEnd = time.Now().Add(3*drainTimeout + stopMargin - finalStepsTime)
	// A volume that ends with its replica counts as lost whatever the registry says, because the registry may not respond,
	// and may not know of an eviction yet. Saving the data needlessly costs two writes. A node that has failed saves nothing.
	h.presumedLost = ctx.Err() == nil && d.local.isEphemeral()
	var polling sync.WaitGroup
	defer polling.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	h.stallTimer = time.AfterFunc(h.startWait(), func() { cancel(errHandoverStalled) })
	defer h.stallTimer.Stop()
	// A standby announces at once that it is stopping, or it could get a vote while it waits for its jobs.
	h.self = d.ids.serverID()
	h.leaving = !hasMember(d.roster.voters(), h.self)
	d.announceLeaving(h.leaving, h.presumedLost)
	if r == nil {
		return
	}
	statuses := make(chan restartStatus)
	polling.Go(func() { d.pollRestartStatus(ctx, statuses) })
	h.run(ctx, statuses, drained)
}

// needsNoVote reports whether this standby, which has announced that it is leaving, is certain not to get a vote.
//
// The leader may have probed it just before the announcement, and promotes it after a write of the record. If the
// standby exited meanwhile, an only voter would be left with a configuration of two, and could neither commit nor save.
// The leader marks its candidate before its probe (moveVote), and the standby announces before this one. So either the
// leader sees the announcement, or the standby sees the mark.
func (d *departure) needsNoVote(ctx context.Context, r *replica.Replica) bool {
	leader, known := d.roster.address(r.Leader())
	addresses := []string{leader}
	if !known { // a leader may just have been elected
		addresses = nil
		for _, s := range d.roster.voters() {
			addresses = append(addresses, s.Address)
		}
	}
	for _, resp := range d.discovery.probe(ctx, addresses) {
		if resp.IsLeader && resp.Cluster == d.ids.clusterID() {
			return resp.Standby && !hasMember(votersOf(resp.Members), d.ids.serverID())
		}
	}
	return !known
}

// isLastToStop reports whether the only voter has no member left to wait for. A running member may take the vote, or
// needs a leader to release its leases. A silent one has probably crashed, and waiting for it would use up the time in
// which the data must be saved. If the data cannot be saved, its return is the only way to keep the data.
func (d *departure) isLastToStop(members replica.Members, canSave func() bool) bool {
	others := slices.DeleteFunc(members.All(), func(id string) bool { return id == d.ids.serverID() })
	mayRun := func(id string) bool { return d.roster.silentFor(id) < d.cfg.extendTimeout(voteHandoverTimeout) }
	return len(others) == 0 || (!slices.ContainsFunc(others, mayRun) && canSave())
}

// announceLeaving sets whether this server reports itself as leaving in probes, and wakes Run to act on the change.
func (d *departure) announceLeaving(leaving, forGood bool) {
	d.local.setLeaving(leaving, forGood)
	d.reconciler.wakeIfDue()
}

// pollRestartStatus queries the registry until it responds or ctx ends, and sends the result of each request to statuses. Requests
// overlap, so that neither a slow registry nor a request whose packets were lost delays the result.
func (d *departure) pollRestartStatus(ctx context.Context, statuses chan<- restartStatus) {
	var requests sync.WaitGroup
	defer requests.Wait()
	pollCtx, stopPolling := context.WithCancel(ctx)
	defer stopPolling()
	retry := time.NewTicker(restartStatusRetryInterval)
	defer retry.Stop()
	for {
		requests.Go(func() {
			restart := d.requestRestartStatus(pollCtx)
			if restart != restartUnknown {
				stopPolling()
			} else if pollCtx.Err() != nil {
				return
			}
			select {
			case statuses <- restart:
			case <-ctx.Done():
			}
		})
		select {
		case <-retry.C:
		case <-pollCtx.Done():
			return
		}
	}
}

// requestRestartStatus sends one request to the registry.
func (d *departure) requestRestartStatus(ctx context.Context) restartStatus {
	if d.cfg.Ephemeral && ctx.Err() == nil {
		return leavesPermanently
	}
	ctx, cancel := context.WithTimeout(ctx, 2*actionTimeout)
	defer cancel()
	lost, err := d.cfg.Cluster.Registry().Leaving(ctx, d.local.describeForRegistry())
	switch {
	case err != nil:
		d.cfg.logRetryable("ask the registry whether this node will return", err)
		return restartUnknown
	case lost:
		return leavesPermanently
	}
	return restartsWithDisk
}

// hasReplacement reports whether a standby can take this server's vote, and the cluster has a leader or had one a
// moment ago. It probes the standbys, because they may have started or stopped since the last round.
func (d *departure) hasReplacement(ctx context.Context, r *replica.Replica) bool {
	if r.Leader() == "" && d.local.timeWithoutLeader() >= voteHandoverTimeout {
		return false
	}
	var standbyIDs, addresses []string
	for _, s := range d.roster.members() {
		if !s.Voter && s.ID != d.ids.serverID() {
			standbyIDs = append(standbyIDs, s.ID)
			addresses = append(addresses, s.Address)
		}
	}
	if slices.Contains(addresses, "") { // a standby has just joined, and its address is not known yet
		addresses = d.discovery.probeTargets()
	}
	for _, resp := range d.discovery.probe(ctx, addresses) {
		if slices.Contains(standbyIDs, resp.From.ID) && !resp.From.Leaving {
			return true
		}
	}
	return false
}
