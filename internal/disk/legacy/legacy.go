// Package legacy migrates a data directory of the first release (commit 91b0821).
//
// Each member translates its own directory, and the result is the same Raft server in a new
// encoding: it keeps its term, its vote, and the index and term of every log entry. Members
// therefore need no coordination. An election decides which entries were committed, as after any
// restart, and no acknowledged grant is lost.
//
// Raft requires that entries with the same index and term are equal on all members. So the
// translation of an entry depends only on the entry and the log before it, and a server ID only on
// the cluster and node IDs.
//
// legacy.go translates the identity and the log, entry.go the commands, and snapshot.go the
// snapshot. decode.go reads the old encoding. Package raftstore replaces the files atomically.
//
// # Upgrading from the first release
//
// 91b0821 cannot talk to later releases, so the cluster is unavailable from step 2 until a majority is back, and
// holders whose TTL is shorter than that outage stop their jobs.
//
// There is no way back. On a migrated directory, 91b0821 begins as an empty node and repeats tokens, and the current
// release then refuses that directory. A copy from before the migration repeats tokens too, so never restore one once
// the new version has served.
//
//  1. Note the addresses of the voters in "raftlease cluster status".
//  2. Stop all members. They need not stop cleanly, or at the same log position.
//  3. Give every member "--cluster founders:ADDRESS,…" with these addresses, in place of --peers and --join. A member
//     whose address is not listed loses its vote. A single node needs "--cluster alone", or raftlease.Alone() as
//     Config.Cluster in Go.
//  4. Start the new version on each directory, in any order.
//
// Each node logs "migrated the data directory", and the cluster serves when a majority of the voters is up. Leases and
// their data are kept, tokens keep rising, and every TTL restarts. After a crash or an error, a directory is either
// unchanged or migrated. "raftlease snapshot restore" reads only migrated directories, so start a node on the directory
// once, and stop it, before you use that command.
package legacy

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/state"
)

// Migrate converts dir in place. After an error or a crash, dir is either unchanged or migrated.
func Migrate(dir raftstore.Directory) error { return dir.Migrate(convert) }

// legacyIdentity is the stored identity of the first release.
type legacyIdentity struct {
	Node        string            `json:"Node"`
	Incarnation uint64            `json:"Incarnation"`
	Cluster     string            `json:"Cluster"`
	Member      bool              `json:"Member"`
	Founders    map[string]string `json:"Founders"` // by node ID
	Peers       map[string]string `json:"Peers"`    // the founders' addresses, by node ID
}

// migration is the state of one conversion.
type migration struct {
	raftstore.Migrated
	machine  *state.Machine
	sessions map[string]session // the session of each live grant, by lease name
}

func convert(old raftstore.Legacy) (raftstore.Migrated, error) {
	var id legacyIdentity
	if stored := old.Stable["raftlease/identity"]; len(old.Stable) > 0 || len(old.Log) > 0 { // the identity is the first write
		if err := json.Unmarshal(stored, &id); err != nil || id.Node == "" {
			return raftstore.Migrated{}, errors.New("raft.db has no valid raftlease identity")
		}
	}
	if id.Cluster == "" { // the server has never voted or stored an entry
		return raftstore.Migrated{Identity: raftstore.NewIdentity(id.Node)}, nil
	}
	m := &migration{machine: state.New(id.Cluster), sessions: map[string]session{}}
	m.Identity = raftstore.Identity{
		Node: id.Node, ServerID: serverID(id.Cluster, id.Node), Incarnation: id.Incarnation,
		Cluster: id.Cluster, Member: id.Member, Servers: map[string]raftstore.Server{},
	}
	for node := range id.Founders {
		m.Identity.Founders = append(m.Identity.Founders, m.addServer(node, id.Peers[node]))
	}
	slices.Sort(m.Identity.Founders)
	for _, key := range []string{"CurrentTerm", "raftlease/vote", "raftlease/promised"} { // each value begins with a term
		if b := old.Stable[key]; len(b) >= 8 {
			m.Term = max(m.Term, binary.BigEndian.Uint64(b))
		}
	}
	if err := m.loadSnapshot(old.Snapshots); err != nil {
		return raftstore.Migrated{}, err
	}
	err := m.translateLog(old.Log)
	return m.Migrated, err
}

// serverID returns the server ID of a node. In the first release the node ID had that role.
func serverID(cluster, node string) string {
	sum := sha256.Sum256([]byte(cluster + "/" + node))
	return hex.EncodeToString(sum[:8])
}

// addServer records the address of a node, and returns its server ID.
func (m *migration) addServer(node, address string) string {
	id := serverID(m.Identity.Cluster, node)
	if id != m.Identity.ServerID {
		m.Identity.Servers[id] = raftstore.Server{ID: id, Node: node, Address: address}
	}
	return id
}

// translateConfiguration converts a Raft configuration from node IDs to server IDs. The members' addresses move from
// the configuration to m.Identity.
func (m *migration) translateConfiguration(old raft.Configuration) (c raft.Configuration) {
	for _, s := range old.Servers {
		id := m.addServer(string(s.ID), string(s.Address))
		c.Servers = append(c.Servers, raft.Server{Suffrage: s.Suffrage, ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	return c
}

// translateLog translates the log entries that follow the snapshot. Earlier entries are dropped, because translating
// them would need the state before them. A member that lacks those entries receives the snapshot instead.
func (m *migration) translateLog(log []*raft.Log) error {
	base := m.Snapshot
	if base.Index > 0 {
		m.Log = []*raft.Log{{Index: base.Index, Term: base.Term, Type: raft.LogNoop}} // the placeholder that raftstore also keeps after a snapshot
	}
	for _, e := range log {
		switch want := m.lastIndex() + 1; {
		case e.Index <= base.Index:
			continue
		case e.Term < base.Term: // uncommitted entries of a former leader, which the snapshot has replaced
			return nil
		case e.Index != want:
			return fmt.Errorf("log entry %d is in neither the log nor a snapshot", want)
		}
		if err := m.translateLogData(e); err != nil {
			return fmt.Errorf("log entry %d: %w", e.Index, err)
		}
		m.Log = append(m.Log, e)
	}
	return nil
}

func (m *migration) lastIndex() uint64 {
	if len(m.Log) == 0 {
		return 0
	}
	return m.Log[len(m.Log)-1].Index
}

// translateLogData converts e.Data to the current format, in place.
func (m *migration) translateLogData(e *raft.Log) (err error) {
	switch e.Type {
	case raft.LogCommand:
		e.Data, err = m.translateEntry(e)
	case raft.LogConfiguration:
		var c raft.Configuration
		if err := codec.NewDecoderBytes(e.Data, &codec.MsgpackHandle{}).Decode(&c); err != nil {
			return err
		}
		c = m.translateConfiguration(c)
		e.Data = raft.EncodeConfiguration(c)
		if e.Index == 1 {
			// A leader that has applied no entry treats its cluster as new, and advances the token counter. To prevent
			// that, start from a snapshot of the first entry, which is always committed.
			meta := raft.SnapshotMeta{Index: 1, Term: e.Term, Configuration: c, ConfigurationIndex: 1}
			return m.startFromSnapshot(meta, state.Assemble(m.Identity.Cluster, 1, 1, nil))
		}
	}
	return err
}

// startFromSnapshot makes s the snapshot of the migrated directory, and loads it into m.machine so that the following
// log entries are applied to it.
func (m *migration) startFromSnapshot(meta raft.SnapshotMeta, s *state.Snapshot) error {
	var b bytes.Buffer
	if err := s.Write(&b); err != nil {
		return err
	}
	meta.Version = raft.SnapshotVersionMax
	m.Snapshot, m.State = meta, b.Bytes()
	s, err := state.ReadSnapshot(bytes.NewReader(m.State)) // validates every record
	if err != nil {
		return err
	}
	return m.machine.Replace(s)
}
