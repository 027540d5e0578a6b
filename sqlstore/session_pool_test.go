package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/base/sqlpool"
	"github.com/raftlease/raftlease/lease"
)

// failingOverDB is a database whose statements take a millisecond. After failOver, the connections that were open
// never respond, and new ones work.
type failingOverDB struct {
	fakeDB
	deadConnections int // guarded by mu
}

func (f *failingOverDB) Connect(context.Context) (driver.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.openedConnections++
	number := f.openedConnections
	return fakeConn{&fakeDB{reply: func(ctx context.Context, text string, _ []driver.NamedValue) response {
		time.Sleep(time.Millisecond)
		f.mu.Lock()
		dead := number <= f.deadConnections
		f.mu.Unlock()
		switch {
		case dead:
			<-ctx.Done()
			return response{err: ctx.Err()}
		case strings.HasPrefix(text, "SELECT owner"):
			return freeRow(6)
		}
		return oneRowOf(int64(7))
	}}}, nil
}

func (f *failingOverDB) failOver() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deadConnections = f.openedConnections
}

// virtualClock is a holder's clock that reads only the time of a bubble. The system's also counts real time there, so on a busy
// machine it can end a lease of a second before any virtual time has passed.
type virtualClock struct{}

func (virtualClock) Now() clock.Reading {
	return clock.Reading{Wall: time.Duration(time.Now().UnixNano())}
}

// newStoreWithOwnPool returns a Store as Connect does.
func (f *failingOverDB) newStoreWithOwnPool(t *testing.T) *Store {
	s, err := Config{Holder: virtualClock{}}.newStore(sql.OpenDB(f), Postgres, true)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

const burstWaves = 10

// runBurst uses every connection of the pool, in waves of which each ends before the next begins.
func runBurst(t *testing.T, s *Store) {
	for range burstWaves {
		var calls sync.WaitGroup
		for range sqlpool.MaxConnections {
			calls.Go(func() {
				if err := s.Release(bg, grantA); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	}
}

// The burst ends at any time between two renewals, and the database fails over in that instant.
func TestOwnPool_SilentFailoverAfterABurstCostsNoLease(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, lease.DefaultTTL} {
		for start := time.Duration(0); start < ttl/3; start += ttl / 150 {
			synctest.Test(t, func(t *testing.T) {
				db := new(failingOverDB)
				s := db.newStoreWithOwnPool(t)
				job := lease.Job{Name: "job", TTL: ttl, Logger: slog.New(slog.DiscardHandler)}
				err := lease.Run(bg, s, job, func(_ context.Context, g lease.Grant) error {
					time.Sleep(start)
					runBurst(t, s)
					db.failOver()
					time.Sleep(2 * ttl)
					return g.Check()
				})
				if err != nil {
					t.Errorf("TTL %v, a burst after %v: %v", ttl, start, err)
				}
			})
		}
	}
}

// A job's own query occupies the pool that it shares with the store. The log tells why the lease is lost.
func TestSharedPool_IsNamedWhenItIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := sql.OpenDB(new(failingOverDB))
		defer db.Close()
		db.SetMaxOpenConns(1)
		s, err := Open(db, Postgres)
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		var callErr error
		job := lease.Job{Name: "job", Logger: slog.New(slog.NewTextHandler(&log, nil))}
		err = lease.Run(bg, s, job, func(ctx context.Context, g lease.Grant) error {
			c, err := db.Conn(ctx)
			if err != nil {
				return fmt.Errorf("occupy the pool: %w", err)
			}
			defer c.Close()
			_, callErr = s.Get(bg, "other")
			<-ctx.Done()
			return nil
		})
		if !errors.Is(err, lease.ErrLost) || !errors.Is(callErr, lease.ErrUnavailable) {
			t.Fatalf("errors %v and %v, want lease.ErrLost for the job and lease.ErrUnavailable for its call", err, callErr)
		}
		for _, text := range []string{callErr.Error(), log.String()} {
			if !strings.Contains(text, "pool, which has 1 in use") || !strings.Contains(text, "sqlstore.Connect") {
				t.Errorf("want the pool and the remedy in:\n%s", text)
			}
		}
	})
}

func TestPool_ConnectThatUsesUpTheTimeNamesConnectTimeout(t *testing.T) {
	for delay, want := range map[time.Duration]bool{time.Second: false, DefaultTimeout: true} {
		synctest.Test(t, func(t *testing.T) {
			db := &fakeDB{onConnect: func() error {
				time.Sleep(delay)
				return errors.New("dial: i/o timeout")
			}}
			_, err := db.newStore(t, Postgres, Config{}).Get(bg, "job")
			if !errors.Is(err, lease.ErrUnavailable) || strings.Contains(err.Error(), "connect_timeout") != want {
				t.Errorf("after %v: error %v, want lease.ErrUnavailable, with the advice: %t", delay, err, want)
			}
		})
	}
}
