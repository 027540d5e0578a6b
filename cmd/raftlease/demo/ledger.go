package demo

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// tenure is one grant as its holder reported it. Its times are readings of now.
type tenure struct {
	node  string
	token uint64
	from  time.Duration // when the holder started its job
	until time.Duration // the deadline after its last renewal
	ended time.Duration // when it stopped; 0 while it is running
}

// end returns when the holder stopped, or its deadline if that is earlier.
func (t tenure) end() time.Duration {
	if t.ended != 0 {
		return min(t.ended, t.until)
	}
	return t.until
}

// lastRenewal returns when the holder sent its last renewal, or its acquire.
func (t tenure) lastRenewal() time.Duration { return t.until - lease.Shorter(ttl) }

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
	took     time.Duration // since the last renewal
}

// ledger records everything that the workers reported about grants and writes. It is the only input of the
// checks.
type ledger struct {
	tenures   []tenure // in the order of the reports
	writes    []resourceWrite
	takeovers []takeover

	detectionDelay         time.Duration // how long the frozen holder took to detect the expiry after resuming
	resumed                bool          // detectionDelay is set
	nextTokenAfterRestart  uint64        // the crashed node's next token after it caught up
	lastTokenBeforeRestart uint64        // the largest token granted before it restarted
}

func (l *ledger) find(node string, token uint64) *tenure {
	for i := range l.tenures {
		if t := &l.tenures[i]; t.node == node && t.token == token {
			return t
		}
	}
	return nil
}

// last returns the tenure that began last.
func (l *ledger) last() (tenure, bool) {
	if len(l.tenures) == 0 {
		return tenure{}, false
	}
	return l.inOrder()[len(l.tenures)-1], true
}

// inOrder returns the tenures sorted by their start.
func (l *ledger) inOrder() []tenure {
	ts := slices.Clone(l.tenures)
	slices.SortFunc(ts, func(a, b tenure) int { return cmp.Compare(a.from, b.from) })
	return ts
}
