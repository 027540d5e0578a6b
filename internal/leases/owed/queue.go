// Package owed makes the releases that found no majority, as soon as one is back. A new leader starts the TTL of every
// unreleased grant again, so without them work would stand still for another TTL after an outage or a staggered stop.
// Nodes and Go clients each have a [Queue].
//
// A release is owed from the failure of its call until a majority has executed it. That can be months later, in another process,
// from a copy of the data directory and in another cluster. Rule 48 makes that safe: a release is owed only if package lease has
// given up its grant (renewal.GiveUp). Package lease does that only after the work under the grant has ended, or if it never
// began, and only for an owner name that it has drawn at random for one call. So no other caller can have that grant, and this
// caller never uses it again:
//
//   - A release that names a token ends only that grant. A loop keeps its owner name, but refuses the token of its previous
//     tenure (rule 15), and its later tenures have higher ones.
//   - A release without a token ends whatever the owner holds. It follows an unanswered acquire, after which the call returns
//     and its owner name is never used again (rule 18).
//
// Nothing else is owed. A caller of Release may have a fixed owner name, whose next acquire gets the same grant. The grants of a
// crashed process stay too, because what it has sent, such as a SQL statement, may still be running.
//
// Dropping a release is always safe, because the grant then expires. The queue does that after an error and at its limits.
package owed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/renewal"
	"github.com/raftlease/raftlease/lease"
)

const (
	// batchSize is the number of releases that are made at once, so that they share commits.
	batchSize = 64

	// maxWithoutToken is the length from which a queue takes no more releases without a token. A busy service can add those for as
	// long as an outage lasts. The others are limited by the grants that the process has held.
	maxWithoutToken = 10_000

	// readTimeout limits the search for a token once there is a majority. If the network drops large responses, the search would
	// otherwise hold up the later releases, and keep breaking the connection to the leader.
	readTimeout = 10 * time.Second

	// unusedPrefix matches no name, so a list of it is the smallest call that needs a majority.
	unusedPrefix = "\x00"
)

// Store is a node or a client. Its calls retry until they get a response or their context ends.
type Store interface {
	Release(ctx context.Context, g lease.Grant) error
	Get(ctx context.Context, name string) (lease.Record, error)
	List(ctx context.Context, prefix string) ([]lease.Record, error)
}

// Queue holds the releases that a store owes. It runs a goroutine while it has any. It is safe for concurrent use.
type Queue struct {
	store  Store
	ctx    context.Context // ends when the store closes
	worker sync.WaitGroup

	mu      sync.Mutex
	pending map[release]bool // includes those that are being made
	working bool
}

// NewQueue returns a queue that makes its releases at store, until ctx ends.
func NewQueue(ctx context.Context, store Store) *Queue {
	return &Queue{store: store, ctx: ctx, pending: map[release]bool{}}
}

// AfterRelease takes the result of a call of Release, and returns the error for its caller.
func (q *Queue) AfterRelease(ctx context.Context, g lease.Grant, err error) error {
	isOwed := q.owe(ctx, err, release{Name: g.Name, Owner: g.Owner, Token: g.Token, Outcome: g.Outcome()})
	if isOwed && errors.Is(err, lease.ErrUnavailable) { // that error promises that the call is never executed (G6)
		return fmt.Errorf("%w: %v", lease.ErrUnknownOutcome, err)
	}
	return err
}

// AfterAcquire takes the result of an acquire. Package lease repeats an unanswered one to learn the token that it must release.
func (q *Queue) AfterAcquire(ctx context.Context, owner string, err error, names ...string) {
	for _, name := range names {
		q.owe(ctx, err, release{Name: name, Owner: owner})
	}
}

// AfterList takes the result of a list. The repeated acquire of a semaphore begins with one, to find the owner's permit.
func (q *Queue) AfterList(ctx context.Context, prefix string, err error) {
	if err == nil {
		return
	}
	if mark := renewal.GivenUpIn(ctx); mark != nil {
		q.owe(ctx, err, release{Name: prefix, IsPrefix: true, Owner: mark.Owner})
	}
}

// owe queues r if its call got no response and its grant is given up in ctx. It reports whether r is queued.
func (q *Queue) owe(ctx context.Context, err error, r release) bool {
	isUnanswered := errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrUnknownOutcome)
	if !isUnanswered || errors.Is(err, lease.ErrDenied) { // a denial matches ErrUnavailable too
		return false
	}
	mark := renewal.GivenUpIn(ctx)
	if !mark.Covers(r.Owner, r.Token) { // rule 48
		return false
	}
	r.Name, r.Owner = strings.Clone(r.Name), strings.Clone(r.Owner) // they outlast the caller's memory
	if !q.add(r) {
		return false
	}
	mark.Owed.Store(true)
	return true
}

func (q *Queue) add(r release) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ctx.Err() != nil || (r.Token == 0 && len(q.pending) >= maxWithoutToken) {
		return false
	}
	q.pending[r] = true
	if !q.working {
		q.working = true
		q.worker.Go(q.work)
	}
	return true
}

// work makes the releases until none is left or the store closes.
func (q *Queue) work() {
	for batch := q.nextBatch(nil); len(batch) > 0; batch = q.nextBatch(batch) {
		_, _ = q.store.List(q.ctx, unusedPrefix) // only this call retries during an outage
		var calls sync.WaitGroup
		for _, r := range batch {
			calls.Go(func() { q.execute(r) })
		}
		calls.Wait()
	}
}

// nextBatch removes the finished batch, and returns the next. A batch that the store's closing may have interrupted stays.
func (q *Queue) nextBatch(finished []release) (next []release) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ctx.Err() != nil {
		return nil
	}
	for _, r := range finished {
		delete(q.pending, r)
	}
	for r := range q.pending {
		if len(next) == batchSize {
			break
		}
		next = append(next, r)
	}
	q.working = len(next) > 0
	return next
}

// execute ends the grants that r stands for. After an error, they expire.
func (q *Queue) execute(r release) {
	ctx, cancel := context.WithTimeout(q.ctx, readTimeout)
	defer cancel()
	found := []lease.Record{{Name: r.Name, Owner: r.Owner, Token: r.Token}}
	if r.IsPrefix {
		found, _ = q.store.List(ctx, r.Name)
	} else if r.Token == 0 {
		found[0], _ = q.store.Get(ctx, r.Name)
	}
	for _, held := range found {
		if held.Owner == r.Owner {
			_ = q.store.Release(q.ctx, lease.Grant{Name: held.Name, Owner: held.Owner, Token: held.Token}.WithOutcome(r.Outcome))
		}
	}
}

// Wait returns when the queue's goroutine has ended. The context of NewQueue must have ended.
func (q *Queue) Wait() { q.remaining() }

// remaining is Wait, and returns the releases that were not made.
func (q *Queue) remaining() []release {
	q.mu.Lock() // after this, add starts no goroutine, and pending does not change
	left := slices.Collect(maps.Keys(q.pending))
	q.mu.Unlock()
	q.worker.Wait()
	return left
}
