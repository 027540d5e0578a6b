package sqlstore

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/base/wait"
)

const (
	// The time between two passes is a quarter of Config.Retention, within these bounds.
	minPruneInterval = 30 * time.Second
	maxPruneInterval = time.Hour

	// restPerKeptRow lengthens that time for a large table. All stores together then read at most 1,000 rows per second that they
	// do not delete, on average and however often they are restarted.
	restPerKeptRow = time.Millisecond

	// passTakeover is how long a cursor must stand still before another store continues its pass.
	passTakeover = 5 * rowdata.MaxPrunePause
)

// startPruning starts the goroutine for Config.Retention, if that is set. Close waits for it.
func (s *Store) startPruning() {
	if s.config.Retention > 0 {
		s.pruning.Go(func() { s.keepPruning(s.lifetime) })
	}
}

// keepPruning takes part in the table's passes until ctx ends. It logs a failure only if the database will repeat it, and only
// once. The calls of the store report all others.
func (s *Store) keepPruning(ctx context.Context) {
	interval := min(max(s.config.Retention/4, minPruneInterval), maxPruneInterval)
	var rest, retry time.Duration // a store that has just started does not wait for the interval
	warned := false
	for {
		pause, err := s.pruneIfDue(ctx, rest)
		switch {
		case err == nil && pause == 0:
			rest, retry, pause = interval, 0, interval
		case err == nil:
		case errors.Is(err, errPassTaken):
			rest, pause = interval, passTakeover
		default:
			retry = min(max(2*retry, time.Second), interval)
			pause = retry
			if !warned && ctx.Err() == nil && s.isRejected(err) && !s.isMissingTable(err) && !isSealed(err) {
				warned = true
				slog.Warn("cannot delete the old rows of the lease table; leases are not affected", "table", s.config.Table, "error", err)
			}
		}
		if !wait.Sleep(ctx, pause+rand.N(pause/10+1)) {
			return
		}
	}
}

// pruneIfDue continues a pass that another store has left, or makes a new one if the last has ended at least rest ago. Otherwise
// it returns how long to wait.
func (s *Store) pruneIfDue(ctx context.Context, rest time.Duration) (pause time.Duration, err error) {
	cursor, now, err := s.readPruneCursor(ctx)
	if err != nil {
		return 0, err
	}
	if pause := cursor.timeUntilDue(now, rest); pause > 0 {
		return min(pause, maxPruneInterval), nil
	}
	if cursor.After == "" {
		cursor.After, cursor.Kept = beforeAllNames, 0
	}
	p := s.newPrunePass(s.config.Retention)
	p.cursor = cursor
	return 0, p.run(ctx, func(rowdata.Progress) {})
}

// timeUntilDue returns how long after the database's time now a store may take the next step.
func (c pruneCursor) timeUntilDue(now int64, rest time.Duration) time.Duration {
	still := time.Duration(now-c.At) * time.Millisecond
	switch {
	case !c.exists, still < -passTakeover: // the clock was set back
		return 0
	case c.After != "":
		return passTakeover - still
	}
	return max(rest, time.Duration(c.Kept)*restPerKeptRow) - still
}
