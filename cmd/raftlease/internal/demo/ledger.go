package demo

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// tenure is the period in which one worker held the lease, as that worker reported it. Its times come from the shared
// clock (see now).
type tenure struct {
	node      string
	token     uint64
	startedAt time.Duration // when the holder started its job
	deadline  time.Duration // the deadline after its last renewal
	stoppedAt time.Duration // when the holder stopped its job; 0 while the job is running
	forgotten bool          // the SQL database lost the grant, so a later tenure may overlap with it
}

// end returns when the holder stopped, or its deadline if that is earlier.
func (t tenure) end() time.Duration {
	if t.stoppedAt != 0 {
		return min(t.stoppedAt, t.deadline)
	}
	return t.deadline
}

// lastRenewal returns when the holder sent its last renewal, or its acquire request if it has not renewed yet.
func (t tenure) lastRenewal() time.Duration { return t.deadline - lease.Shorter(ttl) }

// resourceWrite is one write that the resource received.
type resourceWrite struct {
	node     string
	token    uint64
	at       time.Duration // read by the writer before it checked its grant
	accepted bool          // the resource accepted it
	stale    bool          // the writer deliberately skipped the check
}

// takeover records how long the lease took to pass to another worker in one scenario.
type takeover struct {
	scenario string
	duration time.Duration // from the old holder's last renewal to the new holder's start
}

// dataLoss records when a store lost its latest writes, and which grant was live then.
type dataLoss struct {
	holder string
	token  uint64
	at     time.Duration
}

// ledger records everything that the workers reported about grants and writes. It is the only input of the
// checks.
type ledger struct {
	tenures   []tenure // in the order of the reports
	writes    []resourceWrite
	takeovers []takeover
	loss      dataLoss

	detectionDelay         time.Duration // how long the frozen holder took to detect the expiry after resuming
	holderResumed          bool          // a frozen holder was resumed, so detectionDelay is valid
	nextTokenAfterRestart  uint64        // the crashed node's next token after it caught up
	lastTokenBeforeRestart uint64        // the largest token granted before the crashed node restarted
}

func (l *ledger) findTenure(node string, token uint64) *tenure {
	for i := range l.tenures {
		if t := &l.tenures[i]; t.node == node && t.token == token {
			return t
		}
	}
	return nil
}

// lastTenure returns the tenure that began last.
func (l *ledger) lastTenure() (tenure, bool) {
	if len(l.tenures) == 0 {
		return tenure{}, false
	}
	return l.sortedTenures()[len(l.tenures)-1], true
}

// sortedTenures returns the tenures sorted by their start.
func (l *ledger) sortedTenures() []tenure {
	ts := slices.Clone(l.tenures)
	slices.SortFunc(ts, func(a, b tenure) int { return cmp.Compare(a.startedAt, b.startedAt) })
	return ts
}
