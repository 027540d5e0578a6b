package history

import (
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// WritesData reports whether an applied log entry has stored or deleted the data of a lease.
func WritesData(cmds []state.Command, results []state.Result) bool {
	for i, c := range cmds {
		if c.Kind == state.KindPut && results[i].Code == state.OK {
			return true
		}
	}
	return false
}

// SetLastWrite records when the leader wrote the latest entry for which WritesData is true.
func (l *Log) SetLastWrite(at time.Time) {
	if at.Unix() <= 0 { // an entry without a time comes back from the disk with one before 1970
		at = time.Time{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.grants.lastWrite = at.UTC()
}

// LastWrite returns the time of the latest write of lease data, or the zero time if it is unknown. An operator compares
// copies of the data by it, because the log index also rises with grants, and on a machine that was rolled back.
func (l *Log) LastWrite() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.grants.lastWrite
}

// NotesOfLastWrite returns the notes of a snapshot whose only history is the time of its last write.
func NotesOfLastWrite(at time.Time) []byte { return Holdings{lastWrite: at}.Encode() }
