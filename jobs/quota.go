package jobs

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
)

// withRoom calls f. While the quota is too full for f, it shortens the record of one of the runner's jobs and calls f again.
func (j *job) withRoom(ctx context.Context, f func() error) error {
	err := f()
	if !jobstore.IsFull(err) {
		return err
	}
	for _, other := range j.runner.currentJobs() {
		if other.shortenRecord(ctx) {
			err = f()
		}
		if !jobstore.IsFull(err) || ctx.Err() != nil {
			break
		}
	}
	return err
}

// shortenRecord gives up the history that exceeds the record's reserved size, and reports whether that freed any room.
func (j *job) shortenRecord(ctx context.Context) bool {
	seen := j.feed.data.Load()
	if seen == nil {
		return false
	}
	record, err := j.feed.decode(*seen)
	if err != nil || len(*seen) <= record.Reserved() {
		return false
	}
	if short, err := record.EncodeWithin(*seen, record.Reserved()); err != nil || len(short) >= len(*seen) {
		return false
	}
	return nil == j.runner.call(ctx, time.Now(), func(ctx context.Context) error {
		writer := jobstore.Writer{Store: j.store, Name: j.name, TTL: j.config.TTL, Shorten: true}
		_, err := writer.Commit(ctx, func(r *jobrecord.Record) error {
			jobrules.Reconcile(r, parseRange) // while the record still has its history
			return nil
		})
		return err
	})
}
