package state

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"
)

const (
	snapshotMagic  = "RLSTATE"
	snapshotFormat = 3

	notesMagic = "RLNOTES"

	flagHeld = 1
	flagData = 2
)

// Snapshot is the state at one index. It is independent of the Machine it was
// taken from. Safe for concurrent use.
type Snapshot struct {
	contents

	// Notes is the encoded history (package history). It is written after the state but is not part of it, so it may
	// differ between replicas.
	Notes []byte
}

// Index returns the index of the last entry in the snapshot.
func (s *Snapshot) Index() uint64 { return s.index }

// Live returns the number of live grants.
func (s *Snapshot) Live() int { return s.liveGrants }

// Size returns the number of records and the total size of their data in bytes.
func (s *Snapshot) Size() (names, data int) { return s.leases.Len(), s.dataBytes }

// Get is like Machine.Get, at the snapshot's index.
func (s *Snapshot) Get(name string) (Lease, bool) { return s.lookup(name) }

// NextToken is like Machine.NextToken, at the snapshot's index.
func (s *Snapshot) NextToken() uint64 { return s.nextToken }

// Successor returns the initial state of a new cluster that replaces the cluster of s. The state has the given cluster
// ID and log index. It keeps the lease data and the token counter. It drops all grants, because any name may have been
// granted again since s was taken (G1, G2).
func (s *Snapshot) Successor(clusterID string, index uint64) *Snapshot {
	n := &Snapshot{contents: newContents(clusterID)}
	n.index, n.nextToken = index, s.nextToken
	for l := range s.All("") {
		if len(l.Data) > 0 {
			n.store(&Lease{Name: l.Name, Revision: index, Data: l.Data, DataToken: l.DataToken})
		}
	}
	return n
}

// All returns the records whose names begin with prefix, in byte order of the
// names.
func (s *Snapshot) All(prefix string) iter.Seq[Lease] { return s.After(prefix, "") }

// After is like All, but starts at the first name after last.
func (s *Snapshot) After(prefix, last string) iter.Seq[Lease] {
	return func(yield func(Lease) bool) {
		s.leases.AscendGreaterOrEqual(&Lease{Name: max(prefix, last)}, func(l *Lease) bool {
			return l.Name == last || (strings.HasPrefix(l.Name, prefix) && yield(*l))
		})
	}
}

// LongestTTL returns the longest TTL of all live grants, or 0 if there are none.
func (s *Snapshot) LongestTTL() (ttl time.Duration) {
	s.leases.Ascend(func(l *Lease) bool {
		if l.held() {
			ttl = max(ttl, l.TTL)
		}
		return true
	})
	return ttl
}

// Hash returns the SHA-256 of the whole state, which Write also stores as the checksum. Replicas at the same index have
// the same hash.
func (s *Snapshot) Hash() (sum [sha256.Size]byte) {
	h := sha256.New()
	_ = s.writeState(h, nil) // writing to a hash cannot fail
	h.Sum(sum[:0])
	return sum
}

// Write writes the state to w, followed by the Notes if there are any. Equal states produce equal bytes.
func (s *Snapshot) Write(w io.Writer) error { return s.WriteEdited(w, nil) }

// WriteEdited is like Write, but stores the result of edit, unless that is nil, in place of each record's data. It stops
// calling edit when w fails.
func (s *Snapshot) WriteEdited(w io.Writer, edit func(Lease) (data []byte)) error {
	h := sha256.New()
	err := s.writeState(io.MultiWriter(w, h), edit)
	if err == nil {
		_, err = w.Write(h.Sum(nil))
	}
	if err == nil && len(s.Notes) > 0 {
		sum := sha256.Sum256(s.Notes)
		for _, part := range [][]byte{binary.AppendUvarint([]byte(notesMagic), uint64(len(s.Notes))), s.Notes, sum[:]} {
			if _, err = w.Write(part); err != nil {
				break
			}
		}
	}
	if err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

// writeState writes the state without its hash and the notes.
func (s *Snapshot) writeState(w io.Writer, edit func(Lease) []byte) error {
	b := bufio.NewWriterSize(w, 64<<10)
	part := append([]byte(snapshotMagic), snapshotFormat)
	part = appendString(part, s.clusterID, maxNameLen)
	part = binary.AppendUvarint(part, s.index)
	part = binary.AppendUvarint(part, s.nextToken)
	part = binary.AppendUvarint(part, uint64(s.leases.Len()))
	b.Write(part) // b keeps the first error for Flush
	s.leases.Ascend(func(l *Lease) bool {
		if edit != nil {
			edited := *l
			edited.Data = edit(edited)
			l = &edited
		}
		part = appendRecord(part[:0], l)
		_, err := b.Write(part)
		return err == nil
	})
	return b.Flush()
}

func appendRecord(b []byte, l *Lease) []byte {
	var flags byte
	if l.held() {
		flags |= flagHeld
	}
	if len(l.Data) > 0 {
		flags |= flagData
	}
	b = append(appendString(b, l.Name, maxNameLen), flags)
	b = binary.AppendUvarint(b, l.Revision)
	if flags&flagHeld != 0 {
		b = appendString(b, l.Owner, maxNameLen)
		b = binary.AppendUvarint(b, l.Token)
		b = appendOrder(binary.AppendUvarint(b, uint64(l.TTL/time.Millisecond)), l.LastWrite)
	}
	if flags&flagData != 0 {
		b = appendString(b, l.Data, maxDataLen)
		b = binary.AppendUvarint(b, l.DataToken)
	}
	return b
}
