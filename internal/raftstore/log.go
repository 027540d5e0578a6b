package raftstore

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// entryKey begins the keys of log entries. Their order is that of the indexes, and
// the other records stand right behind the newest entry, so that an append writes
// one place of the table.
const entryKey = "entry "

func keyOf(index uint64) string {
	key := []byte(entryKey + "00000000000000000000")
	for i := len(key) - 1; index > 0; i, index = i-1, index/10 {
		key[i] += byte(index % 10)
	}
	return string(key)
}

const (
	entryCost = 128     // what an entry takes beside its data, in memory and on disk
	growth    = 1 << 20 // after so many bytes it is looked whether a snapshot is due
)

// log is raft's log. All of it is in memory as well, since it is bounded in bytes
// (Options.Snapshot): after the start nothing is read from the disk, where an
// entry may be damaged or unreadable in the meantime. raft would send a damaged
// one to the others, and panics on one that it cannot read (processLogs).
type log struct {
	vol   Volume
	guard *guard
	grown chan struct{} // gets a value when the log has grown

	mu      sync.RWMutex
	first   uint64 // index of entries[0]
	entries []raft.Log
	fresh   int // bytes since grown got a value
}

// newLog returns the log in records.
func newLog(vol Volume, g *guard, records Records) (*log, error) {
	l := &log{vol: vol, guard: g, grown: make(chan struct{}, 1)}
	n := uint64(0)
	for key := range records {
		if strings.HasPrefix(key, entryKey) {
			if n++; l.first == 0 || key < keyOf(l.first) {
				if _, err := fmt.Sscanf(key, entryKey+"%d", &l.first); err != nil {
					return nil, fmt.Errorf("record %q: %w", key, err)
				}
			}
		}
	}
	for i := range n {
		e := raft.Log{Index: l.first + i}
		if err := decode(records[keyOf(e.Index)], &e); err != nil {
			return nil, fmt.Errorf("log entry %d of %d to %d: %w", e.Index, l.first, l.first+n-1, err)
		}
		l.entries = append(l.entries, e)
	}
	return l, nil
}

// encode returns an entry without its index: term, time, type, extensions, data.
func encode(e *raft.Log) []byte {
	b := make([]byte, 0, 21+len(e.Extensions)+len(e.Data))
	b = binary.BigEndian.AppendUint64(b, e.Term)
	b = binary.BigEndian.AppendUint64(b, uint64(e.AppendedAt.UnixNano()))
	b = append(b, byte(e.Type))
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.Extensions)))
	return append(append(b, e.Extensions...), e.Data...)
}

func decode(b []byte, e *raft.Log) error {
	if len(b) < 21 || uint64(len(b)-21) < uint64(binary.BigEndian.Uint32(b[17:])) {
		return fmt.Errorf("truncated to %d bytes", len(b))
	}
	e.Term = binary.BigEndian.Uint64(b)
	e.AppendedAt = time.Unix(0, int64(binary.BigEndian.Uint64(b[8:])))
	e.Type = raft.LogType(b[16])
	extensions := binary.BigEndian.Uint32(b[17:])
	b = b[21:]
	if extensions > 0 {
		e.Extensions = b[:extensions:extensions]
	}
	e.Data = b[extensions:]
	return nil
}

// end returns the index behind the last entry. l.mu is held.
func (l *log) end() uint64 { return l.first + uint64(len(l.entries)) }

// FirstIndex implements raft.LogStore.
func (l *log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.entries) == 0 {
		return 0, nil
	}
	return l.first, nil
}

// LastIndex implements raft.LogStore.
func (l *log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.entries) == 0 {
		return 0, nil
	}
	return l.end() - 1, nil
}

// GetLog implements raft.LogStore.
func (l *log) GetLog(index uint64, e *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if index < l.first || index >= l.end() {
		return raft.ErrLogNotFound
	}
	*e = l.entries[index-l.first]
	return nil
}

// StoreLog implements raft.LogStore.
func (l *log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore. Entries that the new ones do not continue go
// in the same write: those behind a snapshot that was installed, above all.
func (l *log) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	return l.guard.write("append to the log", func() error {
		changes := Records{}
		next := entries[0].Index
		l.mu.RLock()
		first, end := l.first, l.end()
		l.mu.RUnlock()
		keep := uint64(0)
		if next >= first && next <= end {
			keep = next - first
		}
		for i := first + keep; i < end; i++ {
			changes[keyOf(i)] = nil
		}
		for i, e := range entries {
			if e.Index != next+uint64(i) {
				return fmt.Errorf("entry %d follows entry %d", e.Index, next+uint64(i)-1)
			}
			changes[keyOf(e.Index)] = encode(e)
		}
		if err := l.vol.Write(changes); err != nil {
			return err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.first, l.entries = next-keep, l.entries[:keep]
		for _, e := range entries {
			l.entries = append(l.entries, *e)
			l.fresh += len(e.Data) + entryCost
		}
		if l.fresh >= growth {
			l.fresh = 0
			select {
			case l.grown <- struct{}{}:
			default:
			}
		}
		return nil
	})
}

// DeleteRange implements raft.LogStore. raft removes entries at either end.
func (l *log) DeleteRange(from, to uint64) error {
	return l.guard.write("truncate the log", func() error {
		l.mu.RLock()
		first, end := l.first, l.end()
		l.mu.RUnlock()
		from, to := max(from, first), min(to+1, end)
		switch {
		case from >= to:
			return nil
		case from > first && to < end:
			return fmt.Errorf("entries %d to %d are in the middle of %d to %d", from, to-1, first, end-1)
		}
		changes := Records{}
		for i := from; i < to; i++ {
			changes[keyOf(i)] = nil
		}
		if err := l.vol.Write(changes); err != nil {
			return err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if from > first {
			clear(l.entries[from-first:])
			l.entries = l.entries[:from-first]
			return nil
		}
		clear(l.entries[:to-first]) // their data; the array goes with the next growth
		l.first, l.entries = to, l.entries[to-first:]
		return nil
	})
}

// has reports whether the log leads to what s is a snapshot of.
func (l *log) has(s snapshot) bool {
	var e raft.Log
	return l.GetLog(s.Index, &e) == nil && e.Term == s.Term
}

// follow returns what makes the log one that goes on from a snapshot, and a function
// that does the same in memory. Nothing, if the log leads to it. A log that does not
// may have entries that the cluster never committed. raft leaves them in place, and
// from then on refuses all that follows the snapshot (upstream issue 697). So they
// give way to one entry that stands for the last in the snapshot. Those behind it stay in
// memory alone, where raft looks for them until the leader's replace them.
func (l *log) follow(s snapshot) (Records, func()) {
	has := l.has(s)
	l.mu.RLock()
	defer l.mu.RUnlock()
	if has || len(l.entries) > 0 && s.Index < l.first {
		return nil, func() {}
	}
	changes, entries := Records{}, []raft.Log{{Index: s.Index, Term: s.Term, Type: raft.LogNoop}}
	for i := range l.entries {
		e := l.entries[i]
		if changes[keyOf(e.Index)] = nil; e.Index > s.Index {
			entries = append(entries, e)
		}
	}
	changes[keyOf(s.Index)] = encode(&entries[0])
	return changes, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.first, l.entries = s.Index, entries
	}
}

// since returns how many entries there are behind index, and their size.
func (l *log) since(index uint64) (count uint64, size int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for i := len(l.entries) - 1; i >= 0 && l.entries[i].Index > index; i-- {
		count++
		size += int64(len(l.entries[i].Data)) + entryCost
	}
	return count, size
}
