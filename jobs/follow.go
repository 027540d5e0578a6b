package jobs

import (
	"context"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/raftlease/raftlease/internal/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

// maxIndividualReads is the largest number of jobs for which a poll reads each record separately. With more jobs, a
// poll lists the leases instead.
const maxIndividualReads = 16

// followRecords notifies each job when its record changes, until ctx ends or the store closes. It uses one watch for
// all jobs, because a node allows only a few watches. While no watch is running, it polls. Notifications only reduce
// delays: a job reads its record again once it holds its lease.
func (r *Runner) followRecords(ctx context.Context) error {
	prefix := r.commonPrefix()
	lastWriters := map[string]uint64{} // for each companion lease, the token that last wrote the record
	watcher, _ := r.store.(lease.Watcher)
	for {
		if watcher != nil {
			_ = watcher.Watch(ctx, prefix, 0, r.handleEvent) // if the error persists, the poll below reports it
		}
		if err := r.pollRecords(ctx, prefix, lastWriters); errors.Is(err, lease.ErrClosed) {
			return err
		}
		if !sleep(ctx, r.config.pollInterval(), nil) {
			return nil
		}
	}
}

func (r *Runner) handleEvent(e lease.Event) error {
	switch e.Kind {
	case lease.EventSynced:
		for _, j := range r.jobs {
			j.notify()
		}
	case lease.EventData:
		if name, ok := strings.CutSuffix(e.Record.Name, jobrecord.Suffix); ok && r.jobs[name] != nil {
			r.jobs[name].notify()
		}
	}
	return nil
}

func (r *Runner) pollRecords(ctx context.Context, prefix string, lastWriters map[string]uint64) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	writers := map[string]uint64{}
	if len(r.jobs) > maxIndividualReads {
		leases, err := r.store.List(ctx, prefix)
		if err != nil {
			return err
		}
		for _, l := range leases {
			writers[l.Name] = l.DataToken
		}
	}
	for name, j := range r.jobs {
		name += jobrecord.Suffix
		if len(r.jobs) <= maxIndividualReads {
			l, err := getLease(ctx, r.store, name)
			if err != nil {
				return err
			}
			writers[name] = l.DataToken
		}
		if lastWriters[name] != writers[name] {
			lastWriters[name] = writers[name]
			j.notify()
		}
	}
	return nil
}

// commonPrefix returns the longest common prefix of the names of all jobs' companion leases.
func (r *Runner) commonPrefix() string {
	prefix, first := "", true
	for name := range r.jobs {
		name += jobrecord.Suffix
		if first {
			prefix, first = name, false
		}
		for !strings.HasPrefix(name, prefix) || !utf8.ValidString(prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return prefix
}
