package history

import (
	"iter"
	"time"
)

// Lease is one that somebody holds, as a node tells it to people.
type Lease struct {
	Name  string
	Owner string
	Token uint64
	TTL   time.Duration
	Since time.Time // when the grant began; zero when the node does not know

	// What only the leader knows, as it was told last.
	Line      []string // owners that wait, the next one first
	WantedBy  string   // to whom it is to be handed over, "" for nobody
	Silent    bool     // its holder does not renew
	Remaining time.Duration
}

// Present is the state of the leases right after the latest event of a Past.
type Present struct {
	Past
	Index  uint64
	Leases iter.Seq[Lease] // in byte order of their names
}
