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
	// maxLeaveExtensions is how many changes of the members extend the wait of a leaving voter. Without a limit, a
	// crash loop elsewhere could extend it forever.
	maxLeaveExtensions = 32
	// restartStatusRetryInterval is the time between two attempts to learn the restartStatus from the registry.
	restartStatusRetryInterval = time.Second
)

var errHandoverStalled = errors.New("the members have stopped changing")

// restartStatus is the registry's statement on whether a stopping node will restart with its data directory.
type restartStatus int

const (
	restartUnknown restartStatus = iota // the registry has not responded
	restartsWithDisk
	leavesPermanently
)

// leaveTimeout returns how long a stopping voter waits for the next membership change. An unknown status is treated as a
// lost volume: a needless wait costs only seconds, but stopping too early can cost the cluster its majority. With the
// default drain timeout the result is 25 s, which fits a pod's grace period.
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

// leave implements Membership.Leave.
func (d *departure) leave(ctx context.Context, r *replica.Replica, drainTimeout time.Duration) {
	if !d.cfg.hasRegistry() {
		return
	}
	var polling sync.WaitGroup
	defer polling.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stallTimer := time.AfterFunc(leaveTimeout(restartUnknown, drainTimeout), func() { cancel(errHandoverStalled) })
	defer stallTimer.Stop()
	// A standby announces at once that it is stopping, or it could get a vote while it waits for its jobs.
	self := d.ids.serverID()
	_, wasVoter := r.Members().Has(self)
	leaving := !wasVoter
	// A volume that ends with its replica counts as lost whatever the registry says, because the registry may not respond,
	// and may not know of an eviction yet. Saving the data needlessly costs two writes. A node that has failed saves nothing.
	presumedLost := ctx.Err() == nil && d.local.isEphemeral()
	d.local.setGraceDeadline(time.Now().Add(leaveTimeout(restartUnknown, drainTimeout)))
	d.announceLeaving(leaving, presumedLost)
	statuses := make(chan restartStatus)
	polling.Go(func() { d.pollRestartStatus(ctx, statuses) })

	ticker := time.NewTicker(busyInterval)
	defer ticker.Stop()
	restart, polled := restartUnknown, false // polled means that a registry request has succeeded or failed
	previous, extensions := r.Members(), 0
	for {
		raftChanged := r.Change()
		members := r.Members()
		progress := !slices.Equal(members.VoterIDs(), previous.VoterIDs()) ||
			restart == leavesPermanently && !slices.Equal(members.All(), previous.All())
		if progress && extensions < maxLeaveExtensions {
			previous = members
			extensions++
			stallTimer.Reset(leaveTimeout(restart, drainTimeout))
		}
		_, voter := members.Has(self)
		if polled && (!voter || len(members.All()) == 1) {
			return
		}
		if leader, known := d.roster.address(r.Leader()); polled && leaving && known && r.Leader() != self {
			d.discovery.probe(ctx, []string{leader}) // wakes the leader's reconciler
		}
		select {
		case result := <-statuses:
			if restart != restartUnknown || polled && result == restartUnknown {
				continue
			}
			restart, polled = result, true
			leaving = leaving || restart == leavesPermanently || d.hasReplacement(ctx, r)
			d.announceLeaving(leaving, restart == leavesPermanently || presumedLost)
			if !leaving && restart == restartsWithDisk {
				return
			}
			if restart != restartUnknown {
				stallTimer.Reset(leaveTimeout(restart, drainTimeout))
			}
		case <-ticker.C:
		case <-raftChanged:
		case <-ctx.Done():
			if restart != restartsWithDisk && voter && context.Cause(ctx) == errHandoverStalled && len(members.All()) > 1 {
				d.cfg.Logger.Warn("stopping with a vote that could not be passed on; " +
					"the cluster loses it if this data directory does not return")
			}
			return
		}
	}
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
