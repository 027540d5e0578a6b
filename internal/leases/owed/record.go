package owed

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/raftlease/raftlease/lease"
)

const (
	recordVersion = 1

	// maxRecordSize limits the bytes of a record, which a closing node stores in one write. It is enough for about 8,000 releases
	// with usual names.
	maxRecordSize = 1 << 20
)

// record is the stored form of a queue.
type record struct {
	Version  int       `json:"version"`
	Releases []release `json:"releases"`
}

// release is one owed release.
type release struct {
	Name     string        `json:"name"`
	IsPrefix bool          `json:"isPrefix,omitempty"` // Name stands for the permits of a semaphore
	Owner    string        `json:"owner"`
	Token    uint64        `json:"token,omitempty"` // 0 if the outcome of the acquire is unknown
	Outcome  lease.Outcome `json:"outcome,omitempty"`
}

// Load queues the releases that an earlier process has left with [Queue.Save]. It ignores a record that it cannot read, such as
// that of a later version, so those grants expire.
func (q *Queue) Load(stored []byte) {
	var rec record
	if json.Unmarshal(stored, &rec) != nil || rec.Version != recordVersion {
		return
	}
	for _, r := range rec.Releases {
		q.add(r)
	}
}

// Save calls [Queue.Wait], and returns the record of the releases that are still owed, or nil if there are none. The same releases
// give the same record. If they exceed its limit, those with the latest tokens go first, because their grants certainly exist.
func (q *Queue) Save() []byte {
	left := q.remaining()
	if len(left) == 0 {
		return nil
	}
	slices.SortFunc(left, func(a, b release) int {
		return cmp.Or(cmp.Compare(b.Token, a.Token), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Owner, b.Owner))
	})
	size := len(encode(record{recordVersion, nil}))
	for i, r := range left {
		size += len(encode(r)) + len(",")
		if size > maxRecordSize {
			left = left[:i]
			break
		}
	}
	return encode(record{recordVersion, left})
}

func encode(v any) []byte {
	b, _ := json.Marshal(v) // never fails for these types
	return b
}
