package jobs

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// feed holds the version of a job's record that a replica has seen last. That version only decides when the replica
// competes for the lease: it reads the record again before it changes it.
type feed struct {
	latest  atomic.Pointer[seenRecord] // nil if the record must be read from the store
	changed chan struct{}              // signaled when latest has another version
	writing chan struct{}              // a semaphore, so that one replica's shards do not compete for the companion lease
}

// seenRecord is one version of a record. It keeps the data only until it is decoded, so a replica never has both forms of
// all its records.
type seenRecord struct {
	version version
	size    int                               // of the data
	decode  func() (*jobrecord.Record, error) // the caller must not modify the record
}

// version identifies the data of a record by a random hash of 128 bits.
type version [2]uint64

var versionSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func versionOf(data []byte) version {
	return version{maphash.Bytes(versionSeeds[0], data), maphash.Bytes(versionSeeds[1], data)}
}

func newFeed() *feed {
	return &feed{changed: make(chan struct{}, 1), writing: make(chan struct{}, 1)}
}

func newSeenRecord(data []byte) *seenRecord {
	return &seenRecord{versionOf(data), len(data), sync.OnceValues(func() (record *jobrecord.Record, err error) {
		err = onNewStack(func() (err error) {
			record, err = jobrecord.Decode(data)
			if err == nil {
				shareTexts(record)
			}
			return err
		})
		return record, err
	})}
}

// is reports whether s, which may be nil, is the version v.
func (s *seenRecord) is(v version) bool { return s != nil && s.version == v }

// decode is jobrecord.Decode, but shares the result of the latest version. The caller must not modify the record. A job has
// usually decoded its record long before a run is due, so the start of the run need not decode it again.
func (f *feed) decode(data []byte) (*jobrecord.Record, error) {
	if seen := f.latest.Load(); seen.is(versionOf(data)) {
		return seen.decode()
	}
	return jobrecord.Decode(data)
}

// set stores a version that the watch has delivered. It may be older than one from a read, but then the newer one follows.
// It stores a new pointer even for the same version, so that replace notices the delivery.
func (f *feed) set(data []byte) {
	next := newSeenRecord(data)
	if old := f.latest.Load(); old.is(next.version) {
		next.decode = old.decode
	}
	if !f.latest.Swap(next).is(next.version) {
		wait.Wake(f.changed)
	}
}

// replace stores a version from a poll, or one that the job has read or written itself. seen is the value of f.latest from
// before. If another version was stored since, that one stays, because it may be the last.
func (f *feed) replace(seen *seenRecord, data []byte) {
	if !seen.is(versionOf(data)) && f.latest.CompareAndSwap(seen, newSeenRecord(data)) {
		wait.Wake(f.changed)
	}
}
