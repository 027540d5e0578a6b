package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/lease"
)

// silentDB is a database with a driver like lib/pq: a call on a silent connection returns only at the end of the test.
type silentDB struct {
	fakeDB
	t          *testing.T
	generation atomic.Int64 // connections of earlier ones are silent
	mute       atomic.Bool  // new connections are silent too
}

func (db *silentDB) Connect(context.Context) (driver.Conn, error) {
	if db.mute.Load() {
		<-db.t.Context().Done()
	}
	opened := db.generation.Load()
	return fakeConn{&fakeDB{reply: func(context.Context, string, []driver.NamedValue) response {
		time.Sleep(time.Millisecond)
		if opened != db.generation.Load() {
			<-db.t.Context().Done()
		}
		return oneRowOf(int64(7))
	}}}, nil
}

// newSilentStore returns a Store on a pool of this size, in which idle connections are open.
func newSilentStore(t *testing.T, size, idle int) (*silentDB, *Store) {
	db := &silentDB{t: t}
	pool := sql.OpenDB(db)
	t.Cleanup(func() { pool.Close() })
	pool.SetMaxOpenConns(size)
	pool.SetMaxIdleConns(idle)
	occupyConnections(t, pool, idle)()
	s, _ := Open(pool, Postgres)
	return db, s
}

// renewTogether makes n renewals at once, each with 5 s, and returns how many have failed.
func renewTogether(t *testing.T, s *Store, n int) int {
	ctx, cancel := context.WithTimeout(bg, 5*time.Second)
	defer cancel()
	var calls sync.WaitGroup
	var failed atomic.Int64
	began := time.Now()
	for range n {
		calls.Go(func() {
			if _, err := s.Renew(ctx, grantA, time.Minute); err != nil {
				failed.Add(1)
			}
		})
	}
	calls.Wait()
	if took := time.Since(began); took > 5100*time.Millisecond {
		t.Fatalf("calls with 5 s took %v", took)
	}
	return int(failed.Load())
}

// slowCancelStore returns a Store on a pool of this size. Its writes of the lease "locked" ignore their context for blocked.
func slowCancelStore(t *testing.T, d Dialect, size int, blocked time.Duration) *Store {
	s := (&fakeDB{reply: func(_ context.Context, _ string, args []driver.NamedValue) response {
		if len(args) > 0 && args[0].Value == "locked" {
			wait.Sleep(t.Context(), blocked)
		}
		return oneRowOf(int64(7))
	}}).newStore(t, d, Config{})
	s.db.SetMaxOpenConns(size)
	s.db.SetMaxIdleConns(size)
	return s
}

func renewWithin(s *Store, name string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(bg, limit)
	defer cancel()
	return errorOf(s.Renew(ctx, lease.Grant{Name: name, Owner: "a", Token: 7}, time.Minute))
}

func TestOutage_RetriesOfALockedRowLeaveConnections(t *testing.T) {
	for _, d := range []Dialect{Postgres, SQLite} {
		synctest.Test(t, func(t *testing.T) {
			s := slowCancelStore(t, d, 10, time.Hour)
			var retries sync.WaitGroup
			defer retries.Wait()
			retries.Go(func() {
				for range 30 {
					_ = renewWithin(s, "locked", time.Second)
				}
			})
			for range 30 {
				time.Sleep(time.Second)
				if d.embedded {
					if inUse := s.db.Stats().InUse; inUse > 7 {
						t.Fatalf("%d writes hang on SQLite's lock", inUse)
					}
				} else if err := renewWithin(s, "other", 3*time.Second); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// Other calls have used up the probes. In a pool of three, the renewal also needs the last connection.
func TestOutage_ALiveGrantIsRenewedRightAfterAnOutage(t *testing.T) {
	for size, calls := range map[int]int{0: 10, 3: 2} {
		synctest.Test(t, func(t *testing.T) {
			db, s := newSilentStore(t, size, 0)
			live := lease.NewAnchor().Grant("held", "a", 7, time.Hour, 0)
			db.mute.Store(true)
			for range calls {
				renewTogether(t, s, 1)
			}
			db.mute.Store(false)
			ctx, cancel := context.WithTimeout(bg, 100*time.Millisecond)
			defer cancel()
			if _, err := s.Renew(ctx, live, time.Hour); err != nil {
				t.Errorf("pool of %d: %v", size, err)
			}
		})
	}
}

// grantingStore grants every lease without a statement, so that a holder runs on a silentDB.
type grantingStore struct{ lease.Store }

func (grantingStore) Acquire(_ context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return lease.NewAnchor().Grant(name, owner, 7, ttl, 0), nil
}

// The outage begins at each second between two renewals. It silences the open connections, and those opened until its end.
func TestOutage_ABoundedPoolKeepsItsLeasesThroughAShortOutage(t *testing.T) {
	for _, c := range []struct {
		size, leases, pollers int
		outage                time.Duration
	}{{3, 1, 0, 0}, {5, 1, 1, 5 * time.Second}, {10, 3, 2, 5 * time.Second}, {16, 3, 4, 5 * time.Second}} {
		for second := range time.Duration(5) {
			synctest.Test(t, func(t *testing.T) {
				db, s := newSilentStore(t, c.size, 2)
				release := occupyConnections(t, s.db, 1) // the service uses the pool too
				renewTogether(t, s, 1)
				release()
				ctx, cancel := context.WithTimeout(bg, time.Minute)
				defer cancel()
				var callers sync.WaitGroup
				defer callers.Wait()
				for i := range c.leases {
					callers.Go(func() {
						job := lease.Job{Name: strconv.Itoa(i), Logger: slog.New(slog.DiscardHandler)}
						_ = lease.Run(ctx, grantingStore{s}, job, func(held context.Context, _ lease.Grant) error {
							if <-held.Done(); ctx.Err() == nil {
								t.Errorf("%+v, second %d: %v", c, second, context.Cause(held))
							}
							return nil
						})
					})
				}
				for i := range c.pollers {
					callers.Go(func() {
						for pause := time.Duration(i) * 200 * time.Millisecond; wait.Sleep(ctx, pause); pause = time.Second {
							_ = renewWithin(s, fmt.Sprint("polled/", i, time.Now().Unix()), time.Second)
						}
					})
				}
				time.Sleep(10500*time.Millisecond + second*time.Second)
				db.generation.Add(1)
				db.mute.Store(c.outage > 0)
				time.Sleep(c.outage)
				db.mute.Store(false)
				time.Sleep(20 * time.Second)
				if err := renewWithin(s, "other", time.Second); err != nil {
					t.Errorf("%+v, second %d: %v", c, second, err)
				}
			})
		}
	}
}
