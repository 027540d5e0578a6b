package sqlstore

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/lease"
)

// Put replaces the lease's data if g is its live grant. See [lease.DataStore]. The statement that
// writes the data also checks the token and the expiry.
//
// If Put returns [lease.ErrUnknownOutcome], the database may still execute its statement later. That
// late statement cannot overwrite the data of a later Put through the same Store.
func (s *Store) Put(ctx context.Context, g lease.Grant, data []byte) error {
	if err := lease.CheckPut(g, data); err != nil {
		return err
	}
	g.Name, g.Owner = cloneNames(g.Name, g.Owner)
	dataToken := int64(g.Token)
	if len(data) == 0 {
		data, dataToken = []byte{}, 0
	}
	c, ctx := &call{Store: s}, s.pool.ForRow(ctx, g.Name)
	if rowdata.IsBatching(ctx) { // no other put follows under this grant
		return wrapOperation("put data of", g.Name, c.updateLiveGrant(ctx, g, nil, s.statements.put, g.Name, g.Owner, int64(g.Token), data, dataToken))
	}
	return wrapOperation("put data of", g.Name, c.putInOrder(ctx, g, data, dataToken))
}

// The bound of a put is this many milliseconds above the time, and above the floor. Both leave room for the concurrent writes of
// the holder, each of which raises the column updated by at least one.
const boundAboveClock, boundAboveFloor = 60_000, 1000

// putInOrder writes the data with a statement that cannot undo a later put of this Store if it is executed late (G6).
//
// The column updated never falls during a grant, and the statement requires it to be below a bound. If the outcome is
// unknown, that bound becomes the floor to which all later puts raise the column. No clock has to be right for that. The
// bound is only a guess from this machine's clock, which saves a read, and a read corrects it if it is too low.
func (c *call) putInOrder(ctx context.Context, g lease.Grant, data []byte, dataToken int64) error {
	var bound int64
	defer func() {
		if c.mayHaveWritten {
			c.raisePutFloor(bound)
		}
	}()
	var delay backoff
	updated := time.Now().UnixMilli()
	for range maxIneffectiveWrites {
		floor := c.putFloor.Load()
		bound = max(bound, updated+boundAboveClock, floor+boundAboveFloor)
		changed, err := c.writeWithRetries(ctx, nil, c.statements.orderedPut, g.Name, g.Owner, int64(g.Token), data, dataToken, bound, floor)
		if err != nil || changed {
			return err
		}
		updated, err = c.readUpdated(ctx, g)
		if err != nil {
			return err
		}
		delay.wait(ctx)
	}
	return c.finalError(ctx, errWriteIgnored)
}

func (s *Store) raisePutFloor(to int64) {
	for {
		floor := s.putFloor.Load()
		if floor >= to || s.putFloor.CompareAndSwap(floor, to) {
			return
		}
	}
}

// readUpdated returns the column updated or the database's time, whichever is later. If g is not the live grant, it returns
// a *lease.LostError.
func (c *call) readUpdated(ctx context.Context, g lease.Grant) (updated int64, err error) {
	r, found := new(leaseRow), false
	err = c.retry(ctx, effectNone, func(ctx context.Context) (err error) {
		found, err = c.lookupOne(ctx, c.statements.getUpdated, g.Name, append(r.scanTargets(), &updated)...)
		return err
	})
	switch {
	case err != nil:
		return 0, err
	case !found:
		return 0, (*leaseRow)(nil).lostError(g)
	case !r.hasLiveGrant(g):
		return 0, r.lostError(g)
	}
	return max(updated, r.now), nil
}
