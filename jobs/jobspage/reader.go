package jobspage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/jobstate/jobweb"
	"github.com/raftlease/raftlease/jobs"
)

const (
	pollInterval = 2 * time.Second // of an open page; see page/poll.js

	// After a slow read, the store rests restFactor times as long as the read took, but at most maxRest.
	restFactor = 4
	maxRest    = 10 * time.Second
)

// snapshot is the result of one read of the store. It is never modified.
type snapshot struct {
	jobs     []jobs.Status // in the order of the page
	warnings []cluster.Warning
	readAt   time.Time // when the read began, because it can miss a later request, which a dismissal must spare
	err      error
}

// reader shares the reads of the store among all requests.
//
// It divides time into slots of pollInterval, and a snapshot expires at the end of a slot. One page polls in every slot, so
// further pages add no read. If a snapshot lasted for a fixed time instead, many pages would replace it sooner than one.
type reader struct {
	store   jobs.Store
	timeout time.Duration
	created time.Time // the start of the first slot

	mu      sync.Mutex
	latest  snapshot
	expires time.Time
	reading chan struct{} // closed when the read in progress ends; nil if there is none
	changes int           // counts the calls of invalidate
}

// get returns a current snapshot. If it must read the store, concurrent calls wait for that read.
func (r *reader) get(ctx context.Context) snapshot {
	r.mu.Lock()
	latest, reading := r.latest, r.reading
	// During an outage each read lasts until its timeout, so report the last failure without waiting for the next.
	if time.Now().Before(r.expires) || (reading != nil && latest.err != nil) {
		r.mu.Unlock()
		return latest
	}
	if reading == nil {
		r.reading = make(chan struct{})
		changes := r.changes
		r.mu.Unlock()
		return r.refresh(ctx, changes)
	}
	r.mu.Unlock()
	select {
	case <-reading:
	case <-ctx.Done():
		return snapshot{err: context.Cause(ctx)}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latest
}

// refresh reads the store and publishes the result. changes is the value of r.changes from before the read.
func (r *reader) refresh(ctx context.Context, changes int) snapshot {
	began := time.Now()
	s := snapshot{err: errors.New("list jobs: the store panicked")}
	defer func() { // net/http recovers from a panic, so the other requests must not wait forever
		took := time.Since(began)
		slot := began.Add(-(began.Sub(r.created) % pollInterval))
		r.mu.Lock()
		defer r.mu.Unlock()
		r.latest = s
		if r.changes == changes { // otherwise the read may have missed an action
			r.expires = slot.Add((took + min(restFactor*took, maxRest)).Truncate(pollInterval) + pollInterval)
		}
		close(r.reading)
		r.reading = nil
	}()
	// Other requests wait for this read, so it goes on if its own browser disconnects.
	ctx, cancel := withTimeout(ctx, r.timeout)
	defer cancel()
	all, err := jobs.List(ctx, r.store, "")
	if err != nil {
		s = snapshot{err: err}
		return s
	}
	jobweb.Sort(all)
	s = snapshot{jobs: all, readAt: began, warnings: fetchDataLoss(ctx, r.store)}
	return s
}

// invalidate makes the next call of get read the store, so that a page shows the effect of its action.
func (r *reader) invalidate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changes++
	r.expires = time.Time{}
}

// withTimeout returns a context with the values of ctx that ends only after limit.
func withTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(context.WithoutCancel(ctx), limit, fmt.Errorf("timed out after %v", limit))
}

// The stores that are a cluster.
type (
	node   interface{ Status() cluster.Status }
	client interface {
		Status(ctx context.Context, addr string) (cluster.Status, error)
	}
)

// kindOf returns "cluster" or "sql", or "" for any other store, such as a wrapper.
func kindOf(store jobs.Store) string {
	switch store.(type) {
	case node, client:
		return "cluster"
	}
	if rowdata.For(store) != nil {
		return "sql"
	}
	return ""
}

// fetchDataLoss returns a cluster's warning that lease data was lost, if it has one. The records of the jobs are then new,
// and look healthy although pauses and checkpoints are gone.
func fetchDataLoss(ctx context.Context, store jobs.Store) []cluster.Warning {
	var status cluster.Status
	switch s := store.(type) {
	case node:
		status = s.Status()
	case client:
		status, _ = s.Status(ctx, "") // the jobs are worth showing without it
	}
	return slices.DeleteFunc(slices.Clone(status.Warnings), func(w cluster.Warning) bool { return w.Kind != cluster.WarningDataLost })
}
