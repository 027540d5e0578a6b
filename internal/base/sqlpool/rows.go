package sqlpool

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// maxRowDelay bounds the time for which abandoned writes hold back the next write of their row.
const maxRowDelay = 30 * time.Second

// blockedRows holds back the writes of a row on which earlier ones hang. The database responds to other calls then, so
// driverGate sees no outage, and one caller that retries a locked row would fill the pool. The zero value is ready for use.
type blockedRows struct {
	mu   sync.Mutex
	rows map[string]*blockedRow
}

type blockedRow struct {
	hanging       int
	lastAbandoned time.Time
	changed       chan struct{} // closed and replaced when a write of the row returns
}

type rowKey struct{}

// ForRow marks ctx as that of a call that writes only the row of name. The Pool may keep name after the call.
func (p *Pool) ForRow(ctx context.Context, name string) context.Context {
	if p.punctual.Load() {
		return ctx
	}
	return context.WithValue(ctx, rowKey{}, name)
}

// await returns when a write of name may start. The first retry need not wait, because the earlier connection may just be
// silent. Each further one waits twice as long, from a second on.
func (b *blockedRows) await(ctx context.Context, name string) error {
	for {
		b.mu.Lock()
		var row blockedRow
		if r := b.rows[name]; r != nil {
			row = *r
		}
		b.mu.Unlock()
		if row.hanging < 2 {
			return nil
		}
		delay := time.Until(row.lastAbandoned.Add(min(time.Second<<min(row.hanging-2, 10), maxRowDelay)))
		if delay <= 0 {
			return nil
		}
		if !wait.SleepOrWake(ctx, delay, row.changed) {
			return fmt.Errorf("wait for %d earlier writes that hang in the database driver, as behind a lock: %w", row.hanging, ctx.Err())
		}
	}
}

// blameRow records that the abandoned session of c hangs on its row, unless a silent connection explains it: a probe hangs in
// an outage, and so do all the writes that were in flight together. The caller must call returned when the driver returns.
func (p *Pool) blameRow(c *Conn) (returned func()) {
	b, name := &p.blocked, c.row
	if name == "" || p.gate.probesCurrentOutage(c.ticket) {
		return func() {}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	row := b.rows[name]
	if row == nil {
		if b.rows == nil {
			b.rows = map[string]*blockedRow{}
		}
		row = &blockedRow{changed: make(chan struct{})}
		b.rows[name] = row
	}
	if !p.config.Embedded && c.began.Before(row.lastAbandoned) {
		return func() {}
	}
	row.hanging, row.lastAbandoned = row.hanging+1, time.Now()
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		row.hanging--
		close(row.changed)
		row.changed = make(chan struct{})
		if row.hanging == 0 && b.rows[name] == row {
			delete(b.rows, name)
		}
	}
}

// clear forgets the abandoned writes of name after a later one has ended in time. They hang on silent connections then.
func (b *blockedRows) clear(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.rows, name)
}
