package membership

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/lease"
)

// A new cluster waits before its first grant, because holders may still rely on the grants of a lost one (G3). A record or
// an operator gives that time for a known predecessor. A first start looks like the loss of all disks and the record, so a
// cluster without a known predecessor waits too; see Config.firstGrantDelay.

// grantDelayCause says why a new cluster waits.
type grantDelayCause struct {
	kind   string // of the lease.StartingError
	remark string // continues that error's sentence
	logged string // the cause without the time, for a log line that does not change every second
}

const firstStartRemark = ", and it may replace a lost cluster whose leases are still held"

var (
	firstStartCause    = grantDelayCause{lease.StartFirst, firstStartRemark, "because this is the cluster's first start" + firstStartRemark}
	missingRecordCause = grantDelayCause{kind: lease.StartFirst, remark: ", unless a running cluster rewrites its missing record"}
	predecessorCause   = grantDelayCause{kind: lease.StartReplacement, logged: "until the leases of the previous cluster have expired"}
)

// grantDelayCauseOf says why the cluster of id waits before its first grant.
func grantDelayCauseOf(id raftstore.Identity) grantDelayCause {
	if isFirstCluster(id) {
		return firstStartCause
	}
	return predecessorCause
}

// after returns the error of a cluster that begins to grant after left. It rounds up, so that a caller who returns after
// that time is not too early.
func (c grantDelayCause) after(left time.Duration) error {
	left = max(time.Second, (left + time.Second - 1).Truncate(time.Second))
	return fmt.Errorf("%w%s", &lease.StartingError{Kind: c.kind, Remaining: left}, c.remark)
}

// blockedError returns the error of a new cluster that obstacle keeps from its first grant. It does not wrap obstacle, so
// that the failure of a registry cannot pass for that of the caller's own call.
func blockedError(obstacle error) error {
	return fmt.Errorf("%w: %v", &lease.StartingError{Kind: lease.StartBlocked}, obstacle)
}

// firstGrantDelay returns the wait of a cluster without a known predecessor. A node on loopback starts at once, as a
// first program and a test expect: it has no holders on other machines.
func (c *Config) firstGrantDelay() time.Duration {
	if isLoopback(c.Listen) && isLoopback(cmp.Or(c.Bound, c.Listen)) {
		return 0
	}
	return lease.DefaultTTL
}

// isUnstarted reports whether the cluster of id is empty, has not served yet, and has no record that could name another.
func (c *Config) isUnstarted(id raftstore.Identity) bool {
	return id.GrantDelay > 0 && isFirstCluster(id) && !c.hasRegistry()
}

// storeGrantDelay notes on disk that the cluster has served, which a restarted node could not tell before it has applied its
// log. Until then, a first cluster notes how much of its wait is left. A service that exits when it is not ready in time
// would otherwise begin the wait again at every start.
func (m *Membership) storeGrantDelay(r *replica.Replica) error {
	id := m.ids.identity()
	left := id.GrantDelay
	switch {
	case left == 0, r.HasEpoch():
		left = 0
	case m.recordKeeper.checkNoOtherData() != nil: // after a restart, that node needs time to probe this one again
		left = max(left, lease.DefaultTTL)
	case isFirstCluster(id):
		left = min(left, r.RemainingGrantDelay().Truncate(time.Second)+time.Second)
	}
	if left == id.GrantDelay {
		return nil
	}
	return m.ids.update(func(id *raftstore.Identity) bool {
		id.GrantDelay = left
		return true
	})
}

// RemainingGrantDelay returns how much longer this server would wait as the leader of a new cluster. A cluster that has
// gained a member has finished waiting, even if this server has stopped before it could note that on disk.
func (m *Membership) RemainingGrantDelay(r *replica.Replica) time.Duration {
	if len(r.Members().All()) > len(m.ids.identity().Founders) {
		return 0
	}
	return r.RemainingGrantDelay()
}

// FirstGrantWait returns why a new cluster grants nothing yet, or nil if it has served or only StallReason can tell. The
// error wraps a lease.StartingError, unless only the leader knows the reason.
func (m *Membership) FirstGrantWait(r *replica.Replica) error {
	if r.HasEpoch() {
		return nil
	}
	id := m.ids.identity()
	left, leads := m.RemainingGrantDelay(r), r.Leader() == id.ServerID
	if err := m.recordKeeper.checkNoOtherData(); err != nil {
		return blockedError(err)
	}
	if reason := m.waitStatus.start.countdown(); reason != nil && !leads { // the leader's time counts
		return reason
	}
	if left > 0 {
		return grantDelayCauseOf(id).after(left)
	}
	if r.Leader() != "" && !leads && m.cfg.isUnstarted(id) {
		return errors.New("the leader of the new cluster grants nothing yet: its status gives the reason")
	}
	return nil
}

// explainNewCluster reports whether this node waits for the first grant of a new cluster, and records that.
func (m *Membership) explainNewCluster(r *replica.Replica, responses map[string]ProbeResponse) bool {
	id := m.ids.identity()
	if err := m.recordKeeper.checkNoOtherData(); err != nil && !r.HasEpoch() {
		m.waitStatus.start.note(blockedError(err), probeInterval)
		return true
	}
	left := m.RemainingGrantDelay(r)
	for _, resp := range responses {
		if resp.Cluster == id.Cluster && resp.GrantDelay > 0 && !r.HasEpoch() {
			left = resp.GrantDelay
		}
	}
	if left > 0 {
		m.waitStatus.start.countDown(grantDelayCauseOf(id), left)
		if !id.Member { // a founder has logged its wait
			m.waitStatus.set("the new cluster grants nothing and admits no node yet, " + grantDelayCauseOf(id).logged)
		}
		return true
	}
	if m.waitStatus.start.countdown() != nil && !r.HasEpoch() { // the leader is about to serve
		return true
	}
	if reason := m.FirstGrantWait(r); reason != nil {
		m.waitStatus.start.note(reason, probeInterval)
		return true
	}
	if id.Member || r.Leader() != "" {
		return false
	}
	for _, addr := range slices.Sorted(maps.Keys(responses)) {
		resp := responses[addr]
		leadsAlone := resp.KnowsLeader && len(resp.Members) == 1 && resp.Members[0].ID == resp.From.ID
		// A leader that was just elected does not serve either, but begins to at once.
		if resp.Cluster == id.Cluster && leadsAlone && !resp.IsLeader && m.local.timeWithoutLeader() >= electionTime {
			reason := fmt.Sprintf("node %q leads the cluster but grants nothing yet: "+
				"its status gives the reason, and this node joins afterwards", resp.From.Node)
			m.waitStatus.start.note(errors.New(reason), probeInterval)
			m.waitStatus.warn(reason)
			return true
		}
	}
	return false
}
