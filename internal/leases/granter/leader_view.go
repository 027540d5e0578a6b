package granter

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/base/leasename"
)

// Limits of the leader view.
const (
	changeLogSize        = 4096    // names in a changeLog
	maxViewWaiters       = 16      // owners listed in one LeaseStatus
	maxViewBytes         = 1 << 20 // bytes of names and owners in a LeaderView
	silenceScanInterval  = 500 * time.Millisecond
	silenceScanBatchSize = 4096 // lease states scanned before g.mu is briefly released
	// maxAssumedRenewalTTL is the longest TTL for which a new leader assumes that the holder renews its grant. Grants
	// that are not renewed usually have longer TTLs: those extended by AtLeast, and those acquired by hand.
	maxAssumedRenewalTTL = time.Minute
)

// LeaderView is the information about leases that only the leader has. It is for display only: no decision depends on
// it, so it needs no quorum check.
type LeaderView struct {
	Term     uint64
	Sequence uint64 // number of the latest change; pass it to the next call
	// Complete means that every lease missing from Leases has no waiters and no silent holder. Otherwise Leases has
	// only the leases that changed.
	Complete bool
	Leases   []LeaseStatus
	// Unresponsive lists the servers that do not respond to the leader. A Granter does not know the members, so it
	// leaves this field for its caller to fill in.
	Unresponsive []string
}

// LeaseStatus is what the leader knows about one lease in addition to its record.
type LeaseStatus struct {
	Name        string
	Token       uint64        // of the live grant; 0 when free
	Remaining   time.Duration // 0 when free
	Waiters     []string      // the first 16 waiting owners, each listed once
	WaiterCount int           // number of waiting owners, including those that Waiters omits
	WantedBy    string        // target of the pending handover, or ""
	Silent      bool          // the holder used to renew, but has not done so for half of its TTL
}

// LeaderView returns the status of the named leases, and of those that have changed since the change with the
// sequence number after. If term is not the current term, or those changes are no longer known, the view is Complete.
// The view is cut off at one mebibyte; the omitted leases appear when they next change.
func (g *Granter) LeaderView(term, after uint64, names []string) LeaderView {
	g.markSilentHolders()
	g.mu.Lock()
	defer g.mu.Unlock()
	changed, known := g.changes.since(after)
	view := LeaderView{Term: g.cfg.Term, Sequence: g.changes.sequence, Complete: term != g.cfg.Term || !known}
	if view.Complete {
		changed = nil
		for name, s := range g.leaseStates {
			if !s.queue.empty() || len(s.handovers) > 0 || s.holderSilent {
				changed = append(changed, name)
			}
		}
		for semaphore := range g.pools {
			changed = append(changed, leasename.Slot(semaphore, 1))
		}
	}
	seen := make(map[string]bool, len(changed)+len(names))
	size := 0
	for _, name := range slices.Concat(names, changed) {
		if seen[name] || size > maxViewBytes {
			continue
		}
		seen[name] = true
		l := g.leaseStatus(name)
		size += len(name)
		for _, owner := range l.Waiters {
			size += len(owner)
		}
		view.Leases = append(view.Leases, l)
	}
	return view
}

// leaseStatus returns the status of name. It reports the waiters for any permit of a semaphore only with the first permit, because
// each new waiter would otherwise change the status of all permits. g.mu is held.
func (g *Granter) leaseStatus(name string) LeaseStatus {
	s := g.findState(name)
	if s == nil {
		return LeaseStatus{Name: name}
	}
	st := LeaseStatus{Name: name, Token: s.token, Remaining: g.remainingTime(name, s.token), WantedBy: s.wantedBy(), Silent: s.holderSilent}
	queues := g.shownQueues(name)
	if _, number := leasename.ParseSlotNumber(name); number > 1 {
		queues = queues[:1]
	}
	for _, q := range queues {
		st.WaiterCount += len(q.byOwner)
	}
	for _, w := range distinctWaiters(queues, maxViewWaiters) {
		st.Waiters = append(st.Waiters, w.Owner)
	}
	return st
}

// markSilentHolders marks the leases whose holders have stopped renewing. Only a LeaderView needs this information, so
// the scan runs only when a view is requested.
func (g *Granter) markSilentHolders() {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.cfg.Clock()
	if now < g.lastSilenceScan+silenceScanInterval && g.lastSilenceScan > 0 {
		return
	}
	g.lastSilenceScan = now
	// The heap may change while g.mu is released. The next scan finds any holder that this one misses.
	for i := 0; i < len(g.expiries); i++ {
		if s := g.expiries[i]; s.live && !s.holderSilent && s.deadline-now < s.lastRenewalTTL/2 {
			s.holderSilent = true
			s.changes.add(s.name)
		}
		if i%silenceScanBatchSize == silenceScanBatchSize-1 {
			g.mu.Unlock()
			g.mu.Lock()
		}
	}
}

// recordRenewal records that the holder has renewed for ttl. A ttl of 0 means that it has not renewed since the grant
// was last committed. Granter.mu is held.
func (s *leaseState) recordRenewal(ttl time.Duration) {
	s.lastRenewalTTL = ttl
	if s.holderSilent {
		s.holderSilent = false
		s.changes.add(s.name)
	}
}

// changeLog holds the names of the leases whose status changed most recently. It is guarded by Granter.mu.
type changeLog struct {
	names    [changeLogSize]string // ring buffer
	sequence uint64                // number of changes so far
}

func (n *changeLog) add(name string) {
	n.names[n.sequence%changeLogSize] = name
	n.sequence++
}

// since returns the names that changed after the given sequence number. known is false if some are no longer stored.
func (n *changeLog) since(after uint64) (names []string, known bool) {
	if after > n.sequence || n.sequence-after > changeLogSize {
		return nil, false
	}
	for ; after < n.sequence; after++ {
		names = append(names, n.names[after%changeLogSize])
	}
	return names, true
}
