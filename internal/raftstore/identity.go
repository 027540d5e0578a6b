package raftstore

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	identityKey = "identity"

	// format counts what a reader of the directory has to understand: records, log
	// entries and snapshots. The identity itself stays readable.
	format = 4
	oldest = 3 // that this version reads: 3 has no journal

	// boltFormat is stored in place of format while raft-boltdb has the log. A build that does not
	// know that file must refuse the directory: it would run without its log and vote (G5).
	boltFormat = 5
)

// Identity says whose disk this is. It is stored beside the vote: who loses
// the one loses the other, and is another server from then on.
type Identity struct {
	Format      int    `json:"Format"`      // of all that is on the disk
	Node        string `json:"Node"`        // the node's configured id, for people
	Disk        string `json:"Disk"`        // random, made with the directory: the id of this server for ever
	Incarnation uint64 `json:"Incarnation"` // rises at every start

	// Cluster is set when the disk joins a cluster, before its first vote.
	Cluster string `json:"Cluster,omitempty"`
	// Member says that a committed entry made this server a member. Before that
	// its own log may tell of a membership that never came about.
	Member bool `json:"Member,omitempty"`
	// Founders are the disks that formed the cluster; empty on one that joined
	// later.
	Founders []string `json:"Founders,omitempty"`
	// Origin is the first cluster of the service, by the cluster's record; empty without one.
	Origin string `json:"Origin,omitempty"`
	// Generation is that of the cluster's record; 0 without one.
	Generation uint64 `json:"Generation,omitempty"`
	// Wait is how long the first leader waits before it grants anything.
	Wait time.Duration `json:"Wait,omitempty"`
	// Token is the lowest token with which the first leader starts, by the cluster's record.
	Token uint64 `json:"Token,omitempty"`
	// Retired is the TTL that the record must have again before this server takes part; 0 if it has.
	Retired time.Duration `json:"Retired,omitempty"`
	// Follows are the clusters from which this one has its state, the first one first.
	Follows []string `json:"Follows,omitempty"`
	// Begin is the index of the state with which this server has founded its cluster.
	Begin uint64 `json:"Begin,omitempty"`
	// Restored says that the cluster has a state and has not begun yet.
	Restored bool `json:"Restored,omitempty"`
	// Place is where the disk is, see cluster.Registry: a start that cannot ask has it too.
	Place string `json:"Place,omitempty"`
	// Servers are those that this one knows, by their disks.
	Servers map[string]Server `json:"Servers,omitempty"`
	// Uses is the highest level that a server of the cluster may have written. It never falls.
	Uses Level `json:"Uses,omitempty"`
	// GivenUp says that the next start begins with an empty disk.
	GivenUp bool `json:"GivenUp,omitempty"`
}

// Server is one disk and where its process is reached.
type Server struct {
	Disk        string        `json:"Disk"`
	Node        string        `json:"Node"` // its configured id
	Address     string        `json:"Address"`
	Incarnation uint64        `json:"Incarnation"`       // of the process that had this address
	Committed   uint64        `json:"Committed"`         // a log index up to which that process knew the log as committed
	Place       string        `json:"Place,omitempty"`   // cluster.Registry.Place; empty without a record
	Reads       Level         `json:"Reads,omitempty"`   // the newest level of that process
	Machine     string        `json:"Machine,omitempty"` // cluster.Location
	Zone        string        `json:"Zone,omitempty"`
	Problem     string        `json:"-"` // why it cannot serve its own jobs
	Delay       time.Duration `json:"-"` // its scheduling delay
	Leaving     bool          `json:"-"` // it asks to be without a vote
	LastTerm    uint64        `json:"-"` // of the last entry in its log
	LastIndex   uint64        `json:"-"`
}

// Session names this run of the node in records: unlike the incarnation alone
// it also differs between a node's former disk and a new one.
func (i Identity) Session() string { return fmt.Sprintf("%d-%.6s", i.Incarnation, i.Disk) }

// NewIdentity returns the identity of an empty disk.
func NewIdentity(node string) Identity { return Identity{Format: format, Node: node, Disk: randomID()} }

// clone returns a copy that shares no map.
func (i Identity) clone() Identity {
	i.Founders, i.Follows, i.Servers = slices.Clone(i.Founders), slices.Clone(i.Follows), maps.Clone(i.Servers)
	return i
}

// record returns the identity as it is stored.
func (i Identity) record() (Records, error) {
	b, err := json.Marshal(i)
	return Records{identityKey: b}, err
}

// identityIn reads the identity of a disk.
func identityIn(records Records) (Identity, error) {
	var id Identity
	if err := json.Unmarshal(records[identityKey], &id); err != nil {
		return id, fmt.Errorf("stored identity: %w", err)
	}
	if id.Format < oldest || id.Format > format {
		return id, Mark(ErrVersion, fmt.Errorf("unsupported format %d, this version of raftlease reads formats %d to %d: run the version that wrote it", id.Format, oldest, format))
	}
	return id, nil
}
