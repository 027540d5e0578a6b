package history

import (
	"iter"
	"time"
)

// Lease describes a held lease for display.
type Lease struct {
	Name  string
	Owner string
	Token uint64
	TTL   time.Duration
	Since time.Time // when the grant began; zero if this node does not know

	// The remaining fields come from the leader's latest report.
	Waiters        []string // the first waiting owners, in queue order
	WaiterCount    int      // the number of all waiting owners
	HandoverTarget string   // "" if no handover is requested
	Silent         bool     // the holder has stopped renewing
	Remaining      time.Duration
}

// CurrentState describes all held leases as they were right after the latest event in the embedded Snapshot.
type CurrentState struct {
	Snapshot
	Index  uint64
	Leases iter.Seq[Lease] // in byte order of their names
}
