package sqlpool

import (
	"context"
	"database/sql/driver"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// failingOverDB is a database whose statements take a millisecond. After failOver, the connections that were open
// never respond, and new ones work.
type failingOverDB struct {
	fakeDB
	mu                sync.Mutex
	openedConnections int          // guarded by mu
	deadConnections   int          // guarded by mu
	closesUntilStall  atomic.Int64 // the close that brings this to 0 takes closeStall
}

func (f *failingOverDB) Connect(context.Context) (driver.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.openedConnections++
	number := f.openedConnections
	return slowlyClosingConn{fakeConn{&fakeDB{reply: func(ctx context.Context, _ string) error {
		time.Sleep(time.Millisecond)
		f.mu.Lock()
		dead := number <= f.deadConnections
		f.mu.Unlock()
		if dead {
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	}}}, f}, nil
}

const closeStall = 3 * burstLinger / 4

type slowlyClosingConn struct {
	fakeConn
	db *failingOverDB
}

func (c slowlyClosingConn) Close() error {
	left := c.db.closesUntilStall.Add(-1)
	if left == 0 {
		time.Sleep(closeStall)
	}
	return nil
}

func (f *failingOverDB) failOver() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deadConnections = f.openedConnections
}

const burstWaves = 10

// runBurst uses every connection of the pool, in waves of which each ends before the next begins.
func runBurst(t *testing.T, p *Pool) {
	for range burstWaves {
		var calls sync.WaitGroup
		for range MaxConnections {
			calls.Go(func() {
				if err := write(bg, p, "job"); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	}
}

func TestOwnPool_KeepsItsConnectionsOnlyDuringABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := new(failingOverDB)
		p := newPool(t, db, Config{Owned: true})
		runBurst(t, p)
		time.Sleep(time.Hour)
		const want = burstConnections + burstWaves*(MaxConnections-burstConnections)
		if open := p.db.Stats().OpenConnections; db.openedConnections != want || open != 1 {
			t.Errorf("%d connections were opened and %d remain, want %d and 1", db.openedConnections, open, want)
		}
	})
}

// If the pool grew while it closes connections, database/sql would close some that are idle or in use, and leak others.
// A call on such a connection never returns.
func TestOwnPool_DoesNotGrowWhileItShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := new(failingOverDB)
		p := newPool(t, db, Config{Owned: true})
		runBurst(t, p)
		db.closesUntilStall.Store(1)
		// The first calls return their connections while the pool shrinks, and the next ones use them afterwards.
		for _, delay := range []time.Duration{burstLinger + time.Millisecond, closeStall} {
			var calls sync.WaitGroup
			for range MaxConnections / 2 {
				calls.Go(func() {
					c, err := p.Take(bg, false)
					if err == nil {
						defer p.Return(bg, c)
						time.Sleep(delay)
						_, err = c.Exec(bg, "job")
					}
					if err != nil {
						t.Error(err)
					}
				})
			}
			calls.Wait()
		}
		time.Sleep(time.Hour)
		if stats := p.db.Stats(); stats.InUse != 0 || stats.Idle > QuietConnections {
			t.Errorf("%d connections are in use and %d are idle, want 0 and at most %d", stats.InUse, stats.Idle, QuietConnections)
		}
	})
}

// Many calls take every connection that a burst has left, and hang. Their next attempts need new ones.
func TestOwnPool_DeadConnectionsDoNotFillIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := new(failingOverDB)
		p := newPool(t, db, Config{Owned: true})
		runBurst(t, p)
		db.failOver()
		var calls sync.WaitGroup
		defer calls.Wait()
		for range MaxConnections {
			calls.Go(func() { _ = write(bg, p, "job") })
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(bg, time.Second)
		defer cancel()
		if err := write(ctx, p, "job"); err != nil {
			t.Error(err)
		}
	})
}
