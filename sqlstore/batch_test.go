package sqlstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/base/sqlpool"
	"github.com/raftlease/raftlease/lease"
)

var batching = rowdata.WithBatching(bg)

// batchDB answers batches with onBatch, and lets single statements change their row after a millisecond.
type batchDB struct {
	onBatch          func(ctx context.Context) response
	batches, singles atomic.Int64
}

func (db *batchDB) newStore(t *testing.T) *Store {
	f := &fakeDB{reply: func(ctx context.Context, text string, _ []driver.NamedValue) response {
		if strings.Contains(text, "unnest") {
			db.batches.Add(1)
			return db.onBatch(ctx)
		}
		db.singles.Add(1)
		time.Sleep(time.Millisecond)
		return oneRowOf(int64(7))
	}}
	s := f.newStore(t, Postgres, Config{})
	t.Cleanup(func() { s.Close() })
	return s
}

func respondAfter(d time.Duration, r response) func(context.Context) response {
	return func(ctx context.Context) response {
		select {
		case <-time.After(d):
			return r
		case <-ctx.Done():
			return response{err: ctx.Err()}
		}
	}
}

// releaseMany releases n leases at once, and returns how long that took.
func releaseMany(t *testing.T, s *Store, n int) time.Duration {
	began := time.Now()
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			if err := s.Release(batching, lease.Grant{Name: fmt.Sprint("job/", i), Owner: "a", Token: 7}); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	return time.Since(began)
}

func TestBatch_LoneCallDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &batchDB{onBatch: respondAfter(time.Millisecond, noRows)}
		if took := releaseMany(t, db.newStore(t), 1); took != time.Millisecond || db.batches.Load() != 1 {
			t.Errorf("the call took %v and %d batches, want the time of one statement", took, db.batches.Load())
		}
	})
}

func TestBatch_BurstSharesFewStatementsAndConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &batchDB{onBatch: respondAfter(10*time.Millisecond, noRows)}
		s := db.newStore(t)
		s.db.SetMaxIdleConns(100)
		releaseMany(t, s, 10*maxBatchRows)
		if open := s.db.Stats().OpenConnections; db.batches.Load() > 10+maxBatches || db.singles.Load() > 0 || open > maxBatches {
			t.Errorf("%d batches and %d single statements on %d connections", db.batches.Load(), db.singles.Load(), open)
		}
	})
}

// A batch hangs on a connection that a silent failover has left. Later calls pass it, and its own call joins another.
func TestBatch_WithoutAResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := new(batchDB)
		db.onBatch = func(ctx context.Context) response {
			if db.batches.Load() == 1 {
				return respondAfter(time.Hour, noRows)(ctx)
			}
			return noRows
		}
		s := db.newStore(t)
		began, first := time.Now(), make(chan error)
		go func() { first <- s.Release(batching, grantA) }()
		synctest.Wait()
		if took := releaseMany(t, s, 10); took > batchLinger {
			t.Errorf("later calls took %v", took)
		}
		if err := <-first; err != nil || time.Since(began) != repeatAfter {
			t.Errorf("the call of the batch returned %v after %v", err, time.Since(began))
		}
	})
}

// A slow commit or connect is awaited, and causes at most one further statement.
func TestBatch_Slow(t *testing.T) {
	for duration, batches := range map[time.Duration]int64{1900 * time.Millisecond: 1, 2200 * time.Millisecond: 2, 4500 * time.Millisecond: 2} {
		synctest.Test(t, func(t *testing.T) {
			db := &batchDB{onBatch: respondAfter(duration, noRows)}
			if took := releaseMany(t, db.newStore(t), 1); took != duration || db.batches.Load() != batches || db.singles.Load() != 0 {
				t.Errorf("batches of %v: %d batches and %d single statements in %v", duration, db.batches.Load(), db.singles.Load(), took)
			}
		})
	}
}

// An overdue batch still succeeds within Config.Timeout, whatever becomes of the second one.
func TestBatch_OverdueBatchGoesOn(t *testing.T) {
	const duration = DefaultTimeout - time.Second
	for what, second := range map[string]func(context.Context) response{
		"hangs":      respondAfter(time.Hour, noRows),
		"fails":      respondAfter(0, response{err: sqlState("55P03")}),
		"is skipped": respondAfter(0, oneRowOf("job/0", int64(0))),
	} {
		synctest.Test(t, func(t *testing.T) {
			db := new(batchDB)
			db.onBatch = func(ctx context.Context) response {
				if db.batches.Load() == 1 {
					return respondAfter(duration, noRows)(ctx)
				}
				return second(ctx)
			}
			if took := releaseMany(t, db.newStore(t), 1); took != duration || db.batches.Load() != 2 || db.singles.Load() != 0 {
				t.Errorf("the second %s: %d batches and %d single statements in %v", what, db.batches.Load(), db.singles.Load(), took)
			}
		})
	}
}

// G6: the second write changes nothing, perhaps because the first has. An update must not report that it was not executed.
func TestBatch_RepeatedUpdateHasAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := new(batchDB)
		db.onBatch = func(ctx context.Context) response {
			switch db.batches.Load() {
			case 1:
				return oneRowOf("job", "", int64(7), int64(0), int64(0), int64(1e6), false, int64(7), []byte("x"))
			case 2:
				return respondAfter(time.Hour, noRows)(ctx)
			}
			return noRows
		}
		_, err := dataTable{db.newStore(t)}.TryUpdate(batching, "job", time.Minute, func([]byte) ([]byte, error) { return []byte("y"), nil })
		if !errors.Is(err, lease.ErrUnknownOutcome) || !errors.Is(err, errUpdateUnconfirmed) {
			t.Errorf("error %v, want an unconfirmed update", err)
		}
	})
}

// With commits of 4 s, a call that finds all batches in flight still ends within the 5 s that a job allows for an acquire.
func TestBatch_CallPassesSlowCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := (&batchDB{onBatch: respondAfter(4*time.Second, noRows)}).newStore(t)
		for range maxBatches {
			go s.Release(batching, grantA)
			time.Sleep(2 * batchLinger)
		}
		if took := releaseMany(t, s, 20); took >= 5*time.Second {
			t.Errorf("the calls took %v", took)
		}
	})
}

// Every batch finds the row locked by a renewal.
func TestBatch_HolderQueuesForItsRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &batchDB{onBatch: respondAfter(0, oneRowOf("job/0", int64(0)))}
		if took := releaseMany(t, db.newStore(t), 1); took < batchPatience || took > time.Second || db.singles.Load() != 1 {
			t.Errorf("the call took %v and %d single statements", took, db.singles.Load())
		}
	})
}

func TestBatch_WaitForAConnectionNamesItsCause(t *testing.T) {
	for what, c := range map[string]struct {
		size, occupied          int
		namesPool, namesTimeout bool
	}{
		"a connect hangs":                {size: sqlpool.MaxConnections, namesTimeout: true},
		"the pool is full":               {size: 4, occupied: 4, namesPool: true},
		"the driver may have a pool too": {namesPool: true, namesTimeout: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := &fakeDB{reply: func(context.Context, string, []driver.NamedValue) response { return noRows }}
			s := db.newStore(t, Postgres, Config{})
			s.db.SetMaxOpenConns(c.size)
			defer occupyConnections(t, s.db, c.occupied)()
			db.onConnect = func() error {
				<-t.Context().Done()
				return errors.New("dial: i/o timeout")
			}
			ctx, cancel := context.WithTimeout(batching, DefaultTimeout/2)
			defer cancel()
			_, err := s.Get(ctx, "job")
			if text := fmt.Sprint(err); strings.Contains(text, "sql.DB pool") != c.namesPool || strings.Contains(text, "connect_timeout") != c.namesTimeout {
				t.Errorf("%s: error %v, want %+v", what, err, c)
			}
		})
	}
}

func TestBatch_StalledServerGetsBoundedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := (&batchDB{onBatch: respondAfter(time.Hour, noRows)}).newStore(t)
		peak := 0
		for range 100 {
			go s.Release(batching, grantA)
			time.Sleep(317 * time.Millisecond)
			synctest.Wait()
			peak = max(peak, s.db.Stats().InUse)
		}
		if peak != maxBatches+maxSlowBatches {
			t.Errorf("up to %d connections were in use, want %d", peak, maxBatches+maxSlowBatches)
		}
	})
}

// Like lib/pq on a dead connection, the driver does not return when the context ends. Neither later calls nor Close wait for it.
func TestBatch_DriverIgnoresTheContext(t *testing.T) {
	for _, batchesFail := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var recovered atomic.Bool
			db := &fakeDB{reply: func(_ context.Context, text string, _ []driver.NamedValue) response {
				if batchesFail && strings.Contains(text, "unnest") {
					return response{err: sqlState("40P01")}
				}
				if !recovered.Load() {
					<-t.Context().Done()
				}
				return noRows
			}}
			s := db.newStore(t, Postgres, Config{})
			for range maxBatches + maxSlowBatches {
				go s.Release(batching, grantA)
				time.Sleep(time.Second)
			}
			time.Sleep(DefaultTimeout)
			recovered.Store(true)
			if took := releaseMany(t, s, 20); took > batchLinger {
				t.Errorf("later calls took %v", took)
			}
			s.Close()
		})
	}
}

func TestBatch_FailureIsFollowedByBoundedSingleStatements(t *testing.T) {
	for _, failure := range []error{sqlState("40P01"), sqlState("23514"), sqlState("25006"), driver.ErrBadConn, errors.New("connection reset")} {
		synctest.Test(t, func(t *testing.T) {
			db := &batchDB{onBatch: respondAfter(0, response{err: failure})}
			if took := releaseMany(t, db.newStore(t), 10*maxSingles); db.singles.Load() != 10*maxSingles || took < 10*time.Millisecond {
				t.Errorf("%v: %d single statements in %v, want one per call and %d at a time", failure, db.singles.Load(), took, maxSingles)
			}
		})
	}
}

func TestBatch_RefusedConnectionIsNotFollowedByMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		db := &fakeDB{onConnect: func() error {
			attempts++
			return sqlState("53300")
		}}
		if err := db.newStore(t, Postgres, Config{}).Release(batching, grantA); !errors.Is(err, lease.ErrUnavailable) || attempts != 1 {
			t.Errorf("error %v after %d attempts to connect, want lease.ErrUnavailable after one", err, attempts)
		}
	})
}

// G6: a call reports that it was not executed only if no batch can have executed it.
func TestBatch_Outcome(t *testing.T) {
	hang := respondAfter(time.Hour, noRows)
	for what, c := range map[string]struct {
		onBatch func(context.Context) response
		ahead   int // the batches in flight before the call
		want    error
	}{
		"still queued": {hang, maxBatches, lease.ErrUnavailable},
		"sent":         {hang, 0, lease.ErrUnknownOutcome},
		"locked":       {respondAfter(0, oneRowOf(grantA.Name, int64(0))), 0, errRowLocked},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := (&batchDB{onBatch: c.onBatch}).newStore(t)
			for range c.ahead {
				go s.Release(batching, grantA)
				time.Sleep(2 * batchLinger)
			}
			ctx, cancel := context.WithTimeout(batching, batchPatience/2)
			defer cancel()
			if err := s.Release(ctx, grantA); !errors.Is(err, c.want) || errors.Is(err, lease.ErrUnknownOutcome) != (c.want == lease.ErrUnknownOutcome) {
				t.Errorf("%s: error %v, want %v", what, err, c.want)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		db := &fakeDB{reply: func(_ context.Context, text string, _ []driver.NamedValue) response {
			if strings.Contains(text, "unnest") {
				return response{err: errors.New("connection reset")}
			}
			return response{err: sqlState("42501")}
		}}
		if err := db.newStore(t, Postgres, Config{}).Release(batching, grantA); !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("a lost response and then a rejection: error %v, want lease.ErrUnknownOutcome", err)
		}
	})
}
