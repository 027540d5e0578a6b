package jobs

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

// A full data quota costs history and error texts, but no run. A store accepts every put that does not grow the data, so
// each record takes at least its reserved size, and falls back to that size when the store refuses more. What must grow,
// such as a new job or a checkpoint, takes its room from the history of the runner's other jobs.

func isFull(err error) bool {
	_, full := errors.AsType[*lease.FullError](err)
	return full
}

// putRecord replaces previous, the data of the companion lease g, by record. It returns the data that the lease has then.
func putRecord(ctx context.Context, store Store, g lease.Grant, record *jobrecord.Record, previous []byte) ([]byte, error) {
	data, err := record.Encode(previous)
	if err != nil || bytes.Equal(data, bytes.TrimRight(previous, " ")) {
		return previous, err
	}
	data = jobrecord.Pad(data, min(record.Reserved(), lease.MaxDataLen))
	err = store.Put(ctx, g, data)
	if !isFull(err) {
		return data, err
	}
	size := min(record.Reserved(), len(previous))
	data, err = record.EncodeWithin(previous, size)
	if err != nil {
		return nil, err
	}
	data = jobrecord.Pad(data, size)
	return data, store.Put(ctx, g, data)
}

// withRoom calls f. While the quota is too full for f, it shortens the record of one of the runner's jobs and calls f again.
func (j *job) withRoom(ctx context.Context, f func() error) error {
	err := f()
	if !isFull(err) {
		return err
	}
	for _, other := range j.runner.currentJobs() {
		if other.shortenRecord(ctx) {
			err = f()
		}
		if !isFull(err) || ctx.Err() != nil {
			break
		}
	}
	return err
}

// shortenRecord gives up the history that exceeds the record's reserved size, and reports whether that freed any room.
func (j *job) shortenRecord(ctx context.Context) bool {
	shortened := func(data []byte) []byte {
		if bytes.HasSuffix(data, []byte(" ")) { // padded, so there is no need to decode it
			return data
		}
		record, err := jobrecord.Decode(data)
		if err != nil || len(data) <= record.Reserved() {
			return data
		}
		short, err := record.EncodeWithin(data, record.Reserved())
		if err != nil {
			return data
		}
		return jobrecord.Pad(short, record.Reserved())
	}
	if seen := j.feed.data.Load(); seen == nil || len(shortened(*seen)) >= len(*seen) {
		return false
	}
	return nil == j.runner.call(ctx, time.Now(), func(ctx context.Context) error {
		return withLease(ctx, j.store, j.name+jobrecord.Suffix, j.config.TTL, func(ctx context.Context, g lease.Grant) error {
			companion, err := j.store.Get(ctx, g.Name)
			if err != nil {
				return err
			}
			return j.store.Put(ctx, g, shortened(companion.Data))
		})
	})
}
