package sqlstore

import (
	"context"
	"fmt"
	"time"
)

// SQLite has one lock for all writers, and no queue for it: a writer polls, and less often the longer it has waited. So the
// writes of one Store take turns, and those that wait for a turn share a transaction, whose commit costs more than many
// statements.

// turnPatience is how long a write waits for its turn. If other connections keep the database busy, every turn is a long
// wait for the lock, and a renewal cannot afford their sum.
const turnPatience = 250 * time.Millisecond

// writeTurn is a semaphore that orders the writes of a Store. It is nil unless the database is SQLite.
type writeTurn chan struct{}

// isTaken reports whether a write is in flight.
func (w writeTurn) isTaken() bool { return len(w) > 0 }

// await returns when a write may begin. The caller must call end after the write.
func (w writeTurn) await(ctx context.Context) (end func(), err error) {
	select {
	case w <- struct{}{}:
		return func() { <-w }, nil
	case <-time.After(turnPatience):
		return func() {}, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the store's earlier writes: %w", ctx.Err())
	}
}

// addSQLiteKind lets all writes of a single lease share batches.
func (b *batcher) addSQLiteKind() {
	kind := &batchKind{effect: effectWrite, execute: b.store.writeInOneTransaction}
	b.kinds = append(b.kinds, kind)
	s := b.store.statements
	for _, text := range []string{s.first, s.acquire, s.renew, s.swap, s.put, s.orderedPut, s.release} {
		b.writes[text] = kind
	}
}

// writeInOneTransaction sends the single statements of the requests, and sets the token of each whose row has changed.
func (s *Store) writeInOneTransaction(ctx context.Context, requests map[string]*batchRequest) error {
	return s.withSession(ctx, transactionAccess, func(in session) error {
		// This changes no row. It waits for the lock, so that nothing is written for a caller that has given up meanwhile.
		_, _, err := s.writeIn(ctx, in, s.statements.release, []any{"", "", int64(0)})
		if err != nil {
			return err
		}
		locked, endless := in.Unwatched(), context.WithoutCancel(ctx) // with the lock, no statement has to wait
		for _, r := range requests {
			if err := r.ctx.Err(); err != nil {
				r.err = notSentError{error: err}
				continue
			}
			r.token, _, err = s.writeIn(endless, locked, r.text, r.args)
			if err != nil {
				return err
			}
		}
		return nil
	})
}
