package sqlstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/base/errchain"
	"github.com/raftlease/raftlease/lease"
)

// AcquireAll acquires all the named leases or none, in one transaction. See [lease.MultiStore]. It
// first reads the rows without locking them, and returns at that point if another owner holds one
// of the leases.
//
// If the process freezes or loses the network inside the transaction, the rows stay locked until the
// database ends the transaction. PostgreSQL, MariaDB and MySQL do that after 30 s. SQL Server and
// SQLite have no such limit.
func (s *Store) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	if err := lease.CheckAcquireAll(names, owner, ttl, s.config.Limits); err != nil {
		return nil, err
	}
	names, owner = slices.Clone(names), strings.Clone(owner)
	for i, name := range names {
		names[i] = strings.Clone(name)
	}
	grants, err := (&call{Store: s}).acquireAll(ctx, names, owner, ttl)
	if held, ok := errors.AsType[*lease.HeldError](err); ok {
		return nil, held
	}
	if err != nil {
		return nil, errchain.In(fmt.Sprintf("acquire leases %q", names), err)
	}
	return grants, nil
}

func (c *call) acquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	var last map[string]precondition
	for delay, misses := (backoff{}), 0; misses < maxIneffectiveWrites; delay.wait(ctx) {
		seen := map[string]precondition{}
		for _, name := range names {
			var err error
			seen[name], err = c.readPrecondition(ctx, name, owner, last[name])
			if err != nil {
				return nil, err
			}
		}
		inserts := slices.ContainsFunc(names, func(name string) bool { return seen[name].firstGrant })
		if err := c.requireSafeTable(ctx, c.table, inserts); err != nil {
			return nil, err
		}
		var grants []lease.Grant
		err := c.retryWrite(ctx, func(ctx context.Context) (bool, error) {
			err := c.withSession(ctx, transactionAccess, func(in session) (err error) {
				grants, err = c.tryGrantAll(ctx, in, names, owner, ttl, seen)
				return err
			})
			if errors.Is(err, errPreconditionFailed) {
				return false, nil
			}
			return err == nil, err
		})
		switch {
		case err != nil:
			return nil, c.explainRejection(ctx, c.table, err)
		case grants != nil:
			if inserts {
				c.noteNewRow()
			}
			return grants, nil
		case maps.Equal(seen, last):
			misses++
		}
		last = seen
	}
	return nil, c.finalError(ctx, errWriteIgnored)
}

// errPreconditionFailed rolls back the transaction of tryGrantAll.
var errPreconditionFailed = errors.New("a lease has changed since it was read")

// tryGrantAll grants all names in a transaction, or returns errPreconditionFailed. It locks the rows in name order, so
// that two callers do not deadlock. If it waits for a row for longer than the TTL, the returned grants have already
// expired.
func (c *call) tryGrantAll(ctx context.Context, tx session, names []string, owner string, ttl time.Duration, seen map[string]precondition) ([]lease.Grant, error) {
	sendTime := lease.AnchorOn(c.config.Holder)
	grants := make([]lease.Grant, len(names))
	for _, name := range slices.Sorted(slices.Values(names)) {
		token, err := c.tryGrant(ctx, tx, name, owner, ttl, seen[name])
		if token == 0 {
			return nil, cmp.Or(err, errPreconditionFailed)
		}
		grants[slices.Index(names, name)] = sendTime.Grant(name, owner, token, ttl, 0)
	}
	return grants, nil
}
