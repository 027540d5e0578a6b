package sqlpool

import (
	"database/sql"
	"sync"
	"time"
)

const (
	// MaxConnections bounds an owned pool, so that a burst of calls cannot use up the database's connections.
	// It is twice the number of calls that a jobs.Runner makes at once, which leaves connections for urgent calls. The bound
	// cannot cause a deadlock, because no call asks for a connection while it has one.
	MaxConnections = 16

	// QuietConnections is how many idle connections the pool keeps between bursts. After a silent failover, each idle
	// connection costs an urgent caller one attempt, and that caller has time for only a few.
	QuietConnections = 2

	// burstConnections is how many idle connections the pool keeps during a burst. If a silent failover follows and calls hang
	// on all of them, the pool still has room for connections to the new primary.
	burstConnections = 12

	// burstLinger is how long the pool keeps burstConnections after the last call of a burst. An urgent caller waits at least this
	// long before it repeats a call that has no response, so at most one of its attempts falls into that time.
	burstLinger = 100 * time.Millisecond
)

// ownPool sizes an owned pool. During a burst it keeps its connections, because opening one costs more than
// many statements.
type ownPool struct {
	db     *sql.DB
	shrink *time.Timer
	refill refiller

	// resizing keeps the pool from growing while it shrinks. SetMaxIdleConns closes the excess connections without a lock,
	// from the array that also holds the idle ones. With a higher limit, a returning connection would take the place of one of
	// them and be closed, and the next call on it would hang.
	resizing sync.Mutex

	replaces bool // the pool grows by its hanging connections; false if it is embedded, where more would hang on the same lock
	counting sync.Mutex
	hanging  int // connections of abandoned calls
}

func newOwnPool(db *sql.DB, replaces bool) *ownPool {
	db.SetMaxOpenConns(MaxConnections)
	db.SetMaxIdleConns(QuietConnections)
	p := &ownPool{db: db, replaces: replaces}
	p.shrink = time.AfterFunc(time.Hour, func() {
		p.resizing.Lock()
		defer p.resizing.Unlock()
		db.SetMaxIdleConns(QuietConnections - 1) // an urgent caller may have lost one attempt during burstLinger
		db.SetMaxIdleConns(QuietConnections)
	})
	p.shrink.Stop()
	return p
}

// noteUse is called before a connection returns to the pool. It does nothing if p is nil.
func (p *ownPool) noteUse() {
	if p == nil || p.db.Stats().InUse <= QuietConnections {
		return
	}
	locked := p.resizing.TryLock() // no call waits for other connections to close
	if locked {
		defer p.resizing.Unlock()
		p.db.SetMaxIdleConns(burstConnections)
		p.shrink.Reset(burstLinger)
	}
}

// countHanging adds change to the connections of abandoned calls. They do not count against MaxConnections, because a silent
// failover during a burst can take them all. It does nothing if p is nil.
func (p *ownPool) countHanging(change int) {
	if p == nil || !p.replaces {
		return
	}
	p.counting.Lock()
	defer p.counting.Unlock()
	p.hanging += change
	p.db.SetMaxOpenConns(MaxConnections + min(p.hanging, MaxConnections))
}
