package rowdata

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/base/fastpath"
)

// MinRetention is the shortest time for which a table keeps the row of a free lease. It covers a statement in flight, and
// the usual corrections of a clock.
const MinRetention = time.Minute

// MaxPrunePause is the longest pause between two steps of a pass.
const MaxPrunePause = 2 * time.Second

// Progress counts the rows of one pass over a table.
type Progress struct {
	Read    int64 // all rows so far, except for the one in which passes keep their cursor
	Old     int64 // those that met the conditions for deletion when they were read
	Deleted int64
}

// Pruner deletes the old rows of a table, as sqlstore.Config.Retention does. Its errors are those of a lease store, and come
// with the progress so far. age must be at least MinRetention.
type Pruner interface {
	// Prune makes one pass over the whole table, and calls report after each step.
	Prune(ctx context.Context, age time.Duration, report func(Progress)) (Progress, error)

	// CountOld is like Prune, but writes nothing and does not pause between its steps.
	CountOld(ctx context.Context, age time.Duration, report func(Progress)) (Progress, error)
}

// PrunerFor returns the Pruner of store, or nil.
func PrunerFor(store any) Pruner {
	p, _ := fastpath.For[Pruner](store)
	return p
}
