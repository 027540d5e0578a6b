// Package jobrecord defines the record that package jobs stores for each job, and derives a job's
// status from it. It does not import the cron parser, so a node can show jobs without compiling it.
//
// The record is JSON, stored as the data of a companion lease: the job's name followed by [Suffix].
// docs/design/jobs.md describes how it changes.
package jobrecord

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
)

const (
	// Suffix turns the name of a job into the name of its companion lease. That name starts with the job's name and a
	// slash, so that the same access rules cover both leases.
	Suffix = "/.job"

	// Format is the version of the record. It is raised only for a change that older readers would misinterpret. Adding
	// a top-level field is not such a change, because writers preserve the fields that they do not know.
	Format = 1

	// MaxRecent is the number of results that a record keeps. With 8, the records of 5,000 healthy
	// jobs fit into a cluster's default data quota.
	MaxRecent = 8

	// MaxError is the length in bytes at which the error text of a result is cut.
	MaxError = 512

	// MaxCheckpoint is the size limit in bytes of a checkpoint that is stored in the record.
	MaxCheckpoint = 32 << 10
)

// The kinds of job.
const (
	KindLoop    = "loop"
	KindShards  = "shards"
	KindCron    = "cron"
	KindStartup = "startup"
)

// The outcomes of a run or a scheduled time.
const (
	Succeeded   = "succeeded"   // the function returned nil before its context ended
	Failed      = "failed"      // the function returned an error, panicked or exceeded its timeout
	Interrupted = "interrupted" // a shutdown, handover, pause or lost lease ended the function's context
	Crashed     = "crashed"     // the job's lease ended before the replica recorded an outcome
	Skipped     = "skipped"     // the function was not called; Result.Error is the reason
)

// ErrUnreadable means that a companion lease has data that this version cannot use.
var ErrUnreadable = errors.New("unreadable job record")

// Record is the stored state of a job. Its times come from the clocks of the writers.
type Record struct {
	Format    int    `json:"format"`
	Kind      string `json:"kind"`
	TTLMillis int64  `json:"ttlMillis"` // a TTL that the store accepts, for operators who lock the record

	Schedule string    `json:"schedule,omitempty"` // the cron expression of the replica that started last
	Zone     string    `json:"zone,omitempty"`
	Next     time.Time `json:"next,omitzero"`   // the first time of Schedule that has no outcome
	Times    string    `json:"times,omitempty"` // the scheduled times that have an outcome or a run, as an encoded slotmark.Mark
	Retry    *Retry    `json:"retry,omitempty"`
	Trigger  time.Time `json:"trigger,omitzero"` // when an operator requested a run that has not started
	Pause    *Pause    `json:"pause,omitempty"`

	Shards   int               `json:"shards,omitempty"`
	Versions []Version         `json:"versions,omitempty"` // the versions of a start-up task, the latest last
	URLs     map[string]string `json:"urls,omitempty"`     // the URLs of the current holders, by ReplicaKey

	Current     *Result  `json:"current,omitempty"` // the run that has started and has no outcome
	LastSuccess *Result  `json:"lastSuccess,omitempty"`
	LastFailure *Result  `json:"lastFailure,omitempty"`
	Recent      []Result `json:"recent,omitempty"` // the newest first
	Counts      Counts   `json:"counts"`
	Checkpoint  []byte   `json:"checkpoint,omitempty"` // only for a cron job or a start-up task
}

// Result describes one call of a job's function, or a series of skipped times.
type Result struct {
	Outcome string `json:"outcome,omitempty"` // empty while the function runs
	Error   string `json:"error,omitempty"`   // why the outcome is not success; may contain control characters

	// ScheduledAt is the scheduled time of a cron job, or the time of the request if Manual is set.
	ScheduledAt time.Time `json:"scheduledAt,omitzero"`
	Manual      bool      `json:"manual,omitempty"`

	// A skipped result covers the times from ScheduledAt to Through, inclusive. Times is their number.
	Through time.Time `json:"through,omitzero"`
	Times   int       `json:"times,omitempty"`

	Shard   string    `json:"shard,omitempty"`
	Version string    `json:"version,omitempty"` // only for a start-up task
	Attempt int       `json:"attempt,omitempty"` // starts at 1
	Replica string    `json:"replica,omitempty"`
	Token   uint64    `json:"token,omitempty"` // the fencing token of the run
	Started time.Time `json:"started,omitzero"`
	Ended   time.Time `json:"ended,omitzero"` // for a crash or a skip, when it was recorded
}

// Counts holds the number of outcomes since the record was created. Each attempt and each skipped
// time counts once.
type Counts struct {
	Succeeded   uint64 `json:"succeeded"`
	Failed      uint64 `json:"failed"`
	Interrupted uint64 `json:"interrupted"`
	Crashed     uint64 `json:"crashed"`
	Skipped     uint64 `json:"skipped"`
}

// Retry records that the run in Record.LastFailure gets another attempt.
type Retry struct {
	At time.Time `json:"at"`
}

// Pause is an operator's request not to run a job. A cron job keeps an ended pause in its record until a replica has
// recorded the scheduled times during the pause as skipped.
type Pause struct {
	Since   time.Time `json:"since"`
	Until   time.Time `json:"until,omitzero"`    // zero for no limit
	Resumed bool      `json:"resumed,omitempty"` // set if an operator ended the pause, which then counts as ended on every clock
}

// Active reports whether p is in effect at now. p may be nil.
func (p *Pause) Active(now time.Time) bool {
	return p != nil && !p.Resumed && (p.Until.IsZero() || now.Before(p.Until))
}

// Version is the progress of one version of a start-up task.
type Version struct {
	Version   string `json:"version"`
	Failures  int    `json:"failures,omitempty"`
	Succeeded bool   `json:"succeeded,omitempty"`
}

// ReplicaKey returns the part of an owner that is the same for all shards of one replica.
func ReplicaKey(owner string) string { return owner[:max(strings.LastIndexByte(owner, '/'), 0)] }

// ShardPrefix returns the start of the names that [lease.Spread] gives to the shards of a job.
func ShardPrefix(name string) string { return name + "/shard/" }

// Add records an outcome. If both the outcome and the newest result are skips for the same reason, Add merges them, so
// that a long pause does not evict the recent runs.
func (r *Record) Add(result Result) {
	if len(result.Error) > MaxError {
		result.Error = strings.ToValidUTF8(result.Error[:MaxError], "") + "…"
	}
	switch result.Outcome {
	case Succeeded:
		r.Counts.Succeeded++
		r.LastSuccess = &result
	case Failed:
		r.Counts.Failed++
		r.LastFailure = &result
	case Crashed:
		r.Counts.Crashed++
		r.LastFailure = &result
	case Interrupted:
		r.Counts.Interrupted++
		if r.Kind != KindLoop { // every deployment interrupts a loop
			r.LastFailure = &result
		}
	case Skipped:
		r.Counts.Skipped += uint64(result.Times)
		if len(r.Recent) > 0 && r.Current == nil { // do not merge skips from before and after a run that is still in progress
			last := &r.Recent[0]
			if last.Outcome == Skipped && last.Error == result.Error && last.Through.Before(result.ScheduledAt) {
				last.Through, last.Times, last.Ended = result.Through, last.Times+result.Times, result.Ended
				return
			}
		}
	}
	r.Recent = slices.Insert(r.Recent, 0, result)
	r.Recent = r.Recent[:min(len(r.Recent), MaxRecent)]
}

// Crash returns the result of the current run, given that its grant has ended.
func (r *Record) Crash() Result {
	result := *r.Current
	result.Outcome = Crashed
	result.Error = fmt.Sprintf("replica %s died or lost the lease before it recorded an outcome", result.Replica)
	return result
}

// Decode parses the data of a companion lease. Empty data yields the zero Record, whose Kind is
// empty. The error matches [ErrUnreadable].
func Decode(data []byte) (*Record, error) {
	r := new(Record)
	if len(data) == 0 {
		return r, nil
	}
	err := json.Unmarshal(data, r)
	switch {
	case r.Format > Format:
		return nil, fmt.Errorf("%w: format is %d, want %d; upgrade raftlease", ErrUnreadable, r.Format, Format)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	case r.Format != Format || r.Kind == "":
		return nil, fmt.Errorf("%w: the data has no format or no kind", ErrUnreadable)
	}
	return r, nil
}

// Encode returns the stored form of r. It copies the top-level fields that this version does not know
// from previous, the data that r was decoded from. It drops the oldest results if the record would
// exceed [lease.MaxDataLen]. A record without a Kind has no data.
func (r Record) Encode(previous []byte) ([]byte, error) {
	if r.Kind == "" {
		return nil, nil
	}
	r.Format = Format
	var unknown map[string]json.RawMessage
	if len(previous) > 0 {
		if err := json.Unmarshal(previous, &unknown); err != nil {
			return nil, err
		}
	}
	for field := range reflect.TypeFor[Record]().Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		delete(unknown, key)
	}
	for {
		data, err := json.Marshal(r)
		if err != nil {
			return nil, err
		}
		for _, key := range slices.Sorted(maps.Keys(unknown)) {
			quoted, _ := json.Marshal(key)
			data = fmt.Appendf(bytes.TrimSuffix(data, []byte("}")), ",%s:%s}", quoted, unknown[key])
		}
		if len(data) <= lease.MaxDataLen || len(r.Recent) == 0 {
			return data, nil
		}
		r.Recent = r.Recent[:len(r.Recent)-1]
	}
}
