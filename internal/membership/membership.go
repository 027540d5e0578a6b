package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/lag"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
)

// Config identifies this node and its cluster.
type Config struct {
	Store   *raftstore.Store
	Listen  string // the address at which this node listens; its host may be a wildcard
	Dir     string // the data directory, for a registry
	Cluster cluster.Cluster
	Voters  int   // wanted; with a registry only
	Reads   Level // the newest of this build
	// FirstToken is the lowest token with which a new cluster starts.
	FirstToken uint64
	// Date returns the date and time, from which a new cluster takes its first token. Nil for time.Now.
	Date   func() time.Time
	Calls  Calls
	Lag    *lag.Meter // may be nil
	Logger hclog.Logger
	// Certified reports whether certificates name the nodes. Then a server keeps the node id under
	// which it is known: else a member could first rename another one, and then play it. Nil for never.
	Certified func() bool
	// Credentials returns the current state of the certificate and the access rules. Nil for neither.
	Credentials func() Credentials
	// Join is the address of a member whose cluster this node joins. Cluster is the zero value then. See join.
	Join string
}

// Member is a server in the latest Raft configuration.
type Member struct {
	Server
	Voter bool
}

// Membership tracks the cluster's servers and manages this node's joining, vote and departure. It is safe for
// concurrent use, except that calls of ResolveCluster and Run must not overlap.
type Membership struct {
	cfg       Config
	log       hclog.Logger
	ids       identityStore
	processID uint64 // of this one, see Greeting
	startedAt time.Time
	// changing is held while the voters are changed, with their record. Not a lock: others
	// may take long to answer.
	changing       chan struct{}
	wake           chan struct{}     // capacity 1: see hurry
	news           chan struct{}     // capacity 1: see News
	pendingLookup  chan lookupResult // gets the answer that Enter or Keep waits for; nil when none is due
	pendingCluster string            // the cluster that Enter was about to form, for the next call
	vacantSince    time.Time         // since when Enter has found the record without a cluster that goes on, at every look
	overloaded     condition         // while this leader is starved and a voter is not; used by Keep only
	lastAdvice     string            // from the registry; used by Enter and Keep only

	mu                    sync.Mutex
	addressVerified       bool                    // address is configured, or a listed one that leads to this process
	location              *cluster.Location       // nil until the registry has reported it
	startToken            uint64                  // the token with which this process starts the cluster
	fatalErr              error                   // ends Keep
	adviceThrottle        time.Time               // when the registry was asked for advice
	leavingForGood        bool                    // the registry says that this disk does not come back
	leaderUnreachable     condition               // while this follower cannot reach its leader
	problems              map[string]string       // by disk, the Problem that a server last reported
	address               string                  // at which the others reach this node; "" while that is not known
	place                 string                  // see place
	listed                []string                // addresses from the registry
	lookupErr             error                   // why it did not tell them
	minOwnChange          uint64                  // above the changes of the record at which this process saw it name this cluster
	nextChange            uint64                  // above the changes of all records that this process has loaded as leader
	lastRecord            cluster.Record          // as this process last wrote or confirmed it; zero after an error
	loadThrottle          time.Time               // when the registry was asked for the record, by a node without a leader
	lookupThrottle        time.Time               // when it was asked for addresses
	founderAddresses      map[string]string       // by disk, the founder's address at which it answered last
	doubtful              map[string]bool         // addresses that were silent or leaving in the last round, and have not greeted since
	leaving               bool                    // this server asks to be without a vote
	lastHeard             map[string]time.Time    // by disk, when a server last said something
	lastFullRound         time.Time               // when the last round of greetings began
	replica               *replica.Replica        // nil until this node is in a cluster
	reason                string                  // what keeps the node out of a cluster
	changeDue             bool                    // since the last round of greetings, a server without a vote came or a member was removed
	leaderSeenAt          time.Time               // when somebody led the cluster last, or this process began
	recordWriteFailure    condition               // while this server leads and cannot write the record
	foundersMismatch      condition               // while another member has other settings
	certificateExpiry     condition               // while the certificate is about to expire, or has
	warnings              map[string]peerWarnings // by disk, the warnings in a server's last response
	leaderReportsStandbys bool                    // the last leader that responded reports on the standbys
	ledClusters           map[string]bool         // whose leader answered the last greetings
	leaderless            bool                    // see Leaderless; by the last greetings
	converged             bool                    // this server leads, and there is nothing to change
	standby               bool                    // a leader said that this server needs no vote
	committed             map[string]uint64       // by disk, the highest that a server told of itself
	levelsInUse           formatLevels            // by cluster, as the last greetings told
	authFailures          map[string]string       // by address, why a node there does not talk to this one
	callers, hints        map[string]time.Time    // by address: who of this cluster greeted from there, or is said to have
}

// New returns the membership of the node whose data directory is cfg.Store.
func New(cfg Config) *Membership {
	if cfg.Date == nil {
		cfg.Date = time.Now
	}
	if cfg.Credentials == nil {
		cfg.Credentials = func() Credentials { return Credentials{} }
	}
	if cfg.Cluster.Alone() {
		cfg.Voters = 1
	}
	m := &Membership{
		cfg: cfg, log: cfg.Logger, ids: identityStore{store: cfg.Store, id: cfg.Store.Identity(), writing: make(chan struct{}, 1)},
		processID: rand.Uint64(), startedAt: time.Now(), leaderSeenAt: time.Now(), changing: make(chan struct{}, 1), wake: make(chan struct{}, 1),
		lastHeard: map[string]time.Time{}, committed: map[string]uint64{}, callers: map[string]time.Time{}, hints: map[string]time.Time{},
		authFailures: map[string]string{}, problems: map[string]string{}, warnings: map[string]peerWarnings{},
		news: make(chan struct{}, 1), lookupErr: errors.New("the registry has not answered yet"),
	}
	if !isWildcard(cfg.Listen) {
		m.address, m.addressVerified = cfg.Listen, true
	}
	return m
}

// Cluster returns the ID of the cluster that this server belongs to, or "" if there is none.
func (m *Membership) Cluster() string { return m.ids.identity().Cluster }

// Origin returns the ID by which clients know the cluster. The replacement of a lost cluster inherits it, which is
// safe because all grants of the lost cluster have expired before the replacement grants.
func (m *Membership) Origin() string {
	id := m.ids.identity()
	return cmp.Or(id.Origin, lineage(id)[0])
}

// Identity returns the identity of this data directory. The caller must not modify its map.
func (m *Membership) Identity() raftstore.Identity { return m.ids.identity() }

// describe returns this server's description of itself. Until Raft has started, its address may be wrong and its
// directory may be a copy, so no peer must mistake it for the real server. It therefore reports incarnation 0, whose
// address peers never store.
func (m *Membership) describe() Server {
	id := m.ids.identity()
	m.mu.Lock()
	s := Server{Disk: id.Disk, Node: id.Node, Address: m.address, Incarnation: id.Incarnation, Place: cmp.Or(m.place, id.Place), Leaving: m.leaving, Reads: m.cfg.Reads}
	if s.Problem = m.ownProblem(); m.location != nil {
		s.Machine, s.Zone = m.location.Machine, m.location.Zone
	}
	r := m.replica
	m.mu.Unlock()
	s.Delay = m.cfg.Lag.Delay()
	s.LastTerm, s.LastIndex = m.cfg.Store.Last()
	if r != nil {
		s.Committed = r.Stats().Committed
	} else {
		s.Incarnation = 0
	}
	return s
}

// ServerID returns the ID of this server.
func (m *Membership) Self() string { return m.ids.identity().Disk }

// IsStandby reports whether a leader has confirmed that this server needs no vote. The server's own configuration
// cannot show that, because it may be newer or older than the leader's.
func (m *Membership) Standby() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.standby
}

// Server returns what is known of the server with this disk. One that nobody has
// heard of yet is named by its disk.
func (m *Membership) Server(serverID string) Server {
	if serverID == m.Self() {
		return m.describe()
	}
	s, ok := m.ids.identity().Servers[serverID]
	if !ok {
		return Server{Disk: serverID, Node: serverID}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.Committed, s.Problem = m.committed[serverID], m.problems[serverID]
	return s
}

// NodeID returns the node ID of another server, or "" if it is unknown.
func (m *Membership) Node(serverID string) string { return m.ids.identity().Servers[serverID].Node }

func (m *Membership) certified() bool { return m.cfg.Certified != nil && m.cfg.Certified() }

// Address returns the address of a server, and whether it is known.
func (m *Membership) Address(serverID string) (string, bool) {
	s := m.Server(serverID)
	return s.Address, s.Address != ""
}

// Members returns the servers of the latest configuration that this node knows.
func (m *Membership) Members() []Member {
	var now replica.Members
	if r := m.currentReplica(); r != nil {
		now = r.Members()
	} else {
		now = replica.Stored(m.cfg.Store, m.ids.identity().Founders)
	}
	var all []Member
	for _, serverID := range now.All() {
		_, voter := now.Has(serverID)
		all = append(all, Member{m.Server(serverID), voter})
	}
	return all
}

// voters returns the members that have a vote.
func (m *Membership) voters() []Member {
	return slices.DeleteFunc(m.Members(), func(s Member) bool { return !s.Voter })
}

// FindServerID returns the server ID of the member with this node ID. If the node is unknown, it first probes the
// other members, because this node may have been down when that one joined. It returns the ID of a non-member
// unchanged, for the leader to reject.
func (m *Membership) Find(ctx context.Context, node string) string {
	named := func(s Member) bool { return s.Node == node }
	members := m.Members()
	if node != "" && !slices.ContainsFunc(members, named) {
		for _, g := range m.probe(ctx, m.probeTargets()) {
			if g.Cluster == m.Cluster() {
				members = append(members, g.Members...)
			}
		}
	}
	if i := slices.IndexFunc(members, named); i >= 0 {
		return members[i].Disk
	}
	return node
}

func (m *Membership) recordLeaderSeen() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaderSeenAt = time.Now()
}

// timeWithoutLeader returns the time since this node last knew a leader, or else since it started.
func (m *Membership) timeWithoutLeader() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.leaderSeenAt)
}

// currentReplica returns the node's Raft replica, or nil before Run is called.
func (m *Membership) currentReplica() *replica.Replica {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.replica
}

// WaitReason explains why the node is not in a cluster yet.
func (m *Membership) Waiting() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reason == "" {
		return "the node is not in a cluster yet"
	}
	return m.reason
}

// waitFor remembers what keeps the node out of a cluster, and logs it once.
func (m *Membership) waitFor(what string) {
	m.mu.Lock()
	for _, addr := range slices.Sorted(maps.Keys(m.authFailures)) {
		if what != "" {
			what += fmt.Sprintf("; authentication with the node at %s failed: %s", addr, m.authFailures[addr])
		}
	}
	news := m.reason != what && what != ""
	m.reason = what
	m.mu.Unlock()
	if news {
		m.log.Info("waiting for the cluster", "why", what)
	}
}

// logRetryable logs err, unless it is nil, for an operation that will be retried.
func (m *Membership) logRetryable(what string, err error) {
	if err != nil {
		m.log.Debug(what, "err", err)
	}
}
