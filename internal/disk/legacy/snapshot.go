package legacy

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/leases/state"
)

const snapshotHeader = "RLSTATE\x01"

// The flags of a record in a format 1 snapshot.
const (
	flagHeld = 1 << iota
	flagSession
	flagData
)

// loadSnapshot translates the newest snapshot of a raft.FileSnapshotStore, if there is one.
func (m *migration) loadSnapshot(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var newest raft.SnapshotMeta
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), ".tmp") {
			continue
		}
		// Like raft, ignore a snapshot without valid metadata. If the log needs that snapshot, translateLog reports the
		// gap.
		var meta raft.SnapshotMeta
		if b, err := os.ReadFile(filepath.Join(dir, e.Name(), "meta.json")); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		} else if json.Unmarshal(b, &meta) == nil && meta.Index > newest.Index {
			newest, newest.ID = meta, e.Name()
		}
	}
	if newest.Index == 0 {
		return nil
	}
	b, err := os.ReadFile(filepath.Join(dir, newest.ID, "state.bin"))
	if err != nil {
		return err
	}
	s, err := m.decodeSnapshot(b)
	if err == nil {
		newest.Configuration, newest.Peers = m.translateConfiguration(newest.Configuration), nil
		err = m.startFromSnapshot(newest, s)
	}
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", newest.ID, err)
	}
	return nil
}

// decodeSnapshot reads a format 1 state: a header and the records, each prefixed with its length, followed by the
// SHA-256 of all of them.
func (m *migration) decodeSnapshot(b []byte) (*state.Snapshot, error) {
	end := len(b) - sha256.Size
	if end < len(snapshotHeader) || !bytes.HasPrefix(b, []byte(snapshotHeader)) {
		return nil, errMalformed
	}
	if sha256.Sum256(b[:end]) != [sha256.Size]byte(b[end:]) {
		return nil, errors.New("checksum mismatch")
	}
	parts := &decoder{unread: b[len(snapshotHeader):end]}
	header := &decoder{unread: parts.readBytes()}
	cluster, index, next := header.readString(), header.readNumber(), header.readNumber()
	var records []state.Lease
	for range header.readListLength(end) {
		d := &decoder{unread: parts.readBytes()}
		l := state.Lease{Name: d.readString()}
		flags := d.readNumber()
		l.Revision = d.readNumber()
		if flags&flagHeld != 0 {
			l.Owner, l.Token, l.TTL = d.readString(), d.readNumber(), time.Duration(d.readNumber())*time.Millisecond
		}
		if flags&flagSession != 0 {
			m.sessions[l.Name] = d.readSession()
		}
		if flags&flagData != 0 {
			l.Data, l.DataToken = d.readBytes(), d.readNumber()
		}
		if err := d.finish(); err != nil {
			return nil, err
		}
		records = append(records, l)
	}
	return state.Assemble(cluster, index, next, records), errors.Join(header.finish(), parts.finish())
}
