package membership

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/replica"
)

const (
	// voteHandoverTimeout is for how long a server that will come back tries to pass its vote on, while the voters
	// stay the same. Several that stop at once have their turns one after the other.
	voteHandoverTimeout = 5 * time.Second
	// maxLeaveExtensions is how many changes of the members prolong the wait of a leaving voter.
	maxLeaveExtensions = 32
	// fateRetryInterval is the time between two requests for the fate of a disk.
	fateRetryInterval = time.Second
)

var errStalled = errors.New("the members have stopped changing")

// volumeFate is the registry's statement on whether a stopping node will restart with its data directory.
type volumeFate int

const (
	fateUnknown volumeFate = iota // the registry has not answered
	fateReturns
	fateLost
)

// leaveTimeout returns how long a stopping voter waits for the next change of the members. A volume of unknown fate
// counts as lost: waiting in vain costs seconds, and stopping too early can cost the cluster. With the default drain
// timeout the result is 25 s, which fits a pod's grace period.
func leaveTimeout(f volumeFate, drainTimeout time.Duration) time.Duration {
	if f == fateReturns {
		return min(drainTimeout, voteHandoverTimeout)
	}
	return drainTimeout * 5 / 2
}

// Leave gives up this server's vote while the process is being stopped, to another server if there is
// one. If there is none, the vote stays for a restart, unless the process will not come back with its
// disk: then the remaining servers must stop counting on it.
//
// Leave returns when that is done, when the vote has to stay, when ctx ends, or when the members have
// not changed for leaveWait. It waits while they change because the leader moves one vote at a time,
// and a voter that stops before its turn may take the majority with it.
func (m *Membership) Leave(ctx context.Context, r *replica.Replica, drainTimeout time.Duration) {
	if m.cfg.Cluster.Registry() == nil {
		return
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(leaveTimeout(fateUnknown, drainTimeout), func() { cancel(errStalled) })
	defer stalled.Stop()
	// A standby says at once that it stops, or it could get a vote while it waits for its jobs.
	_, voter := r.Members().Has(m.Self())
	leaving := !voter
	m.setLeaving(leaving, false)
	fates := make(chan volumeFate)
	asking.Go(func() { m.pollFate(ctx, fates) })

	known := fateUnknown
	look := time.NewTicker(busyInterval)
	defer look.Stop()
	for seen, changes, replied := r.Members(), 0, false; ; {
		change := r.Change()
		now := r.Members()
		// The changes are counted because a crash loop elsewhere could keep them coming.
		if changes < maxLeaveExtensions && (!slices.Equal(now.VoterIDs(), seen.VoterIDs()) || known == fateLost && !slices.Equal(now.All(), seen.All())) {
			seen, changes = now, changes+1
			stalled.Reset(leaveTimeout(known, drainTimeout))
		}
		_, votes := now.Has(m.Self())
		if replied && (!votes || len(now.All()) == 1) {
			return
		}
		if leader, found := m.Address(r.Leader()); replied && leaving && found && r.Leader() != m.Self() {
			m.probe(ctx, []string{leader}) // tells it to look
		}
		select {
		case f := <-fates:
			if known != fateUnknown || replied && f == fateUnknown {
				continue
			}
			known, replied = f, true
			leaving = leaving || known == fateLost || m.hasReplacement(ctx, r)
			if !leaving && known == fateReturns {
				return
			}
			m.setLeaving(leaving, known == fateLost)
			if known != fateUnknown {
				stalled.Reset(leaveTimeout(known, drainTimeout))
			}
		case <-look.C:
		case <-change:
		case <-ctx.Done():
			if known != fateReturns && votes && context.Cause(ctx) == errStalled && len(now.All()) > 1 {
				m.log.Warn("stopping with a vote that could not be passed on; the cluster loses it if this data directory does not return")
			}
			return
		}
	}
}

// pollFate queries the registry until it responds or ctx ends, and sends the result of each request to fates. Requests
// overlap, so that neither a slow registry nor a request whose packets were lost delays the result.
func (m *Membership) pollFate(ctx context.Context, fates chan<- volumeFate) {
	var requests sync.WaitGroup
	defer requests.Wait()
	unanswered, answered := context.WithCancel(ctx)
	defer answered()
	again := time.NewTicker(fateRetryInterval)
	defer again.Stop()
	for {
		requests.Go(func() {
			f := m.requestFate(unanswered)
			if f != fateUnknown {
				answered()
			} else if unanswered.Err() != nil {
				return
			}
			select {
			case fates <- f:
			case <-ctx.Done():
			}
		})
		select {
		case <-again.C:
		case <-unanswered.Done():
			return
		}
	}
}

// requestFate sends one request to the registry.
func (m *Membership) requestFate(ctx context.Context) volumeFate {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	lost, err := m.cfg.Cluster.Registry().Leaving(ctx, m.describeForRegistry())
	switch {
	case err != nil:
		m.logRetryable("ask the registry whether this node will return", err)
		return fateUnknown
	case lost:
		return fateLost
	}
	return fateReturns
}

func (m *Membership) setLeaving(leaving, final bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaving, m.leavingForGood = leaving, final
	m.wakeIfDue()
}

// hasReplacement reports whether a standby can take this server's vote, and the cluster has a leader or had one a
// moment ago. It probes the standbys, because they may have started or stopped since the last round.
func (m *Membership) hasReplacement(ctx context.Context, r *replica.Replica) bool {
	if r.Leader() == "" && m.timeWithoutLeader() >= voteHandoverTimeout {
		return false
	}
	var serverIDs, addresses []string
	for _, s := range m.Members() {
		if !s.Voter && s.Disk != m.Self() {
			serverIDs, addresses = append(serverIDs, s.Disk), append(addresses, s.Address)
		}
	}
	if slices.Contains(addresses, "") { // one has just joined
		addresses = m.probeTargets()
	}
	for _, g := range m.probe(ctx, addresses) {
		if slices.Contains(serverIDs, g.From.Disk) && !g.From.Leaving {
			return true
		}
	}
	return false
}
