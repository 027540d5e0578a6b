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

// A batch hangs on a connection that a silent failover has left. Later calls pass it, and its own join another one.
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
		first := make(chan time.Duration)
		go func() { first <- releaseMany(t, s, 1) }()
		synctest.Wait()
		if took := releaseMany(t, s, 10); took > batchLinger {
			t.Errorf("later calls took %v", took)
		}
		if took := <-first; took != batchTimeout {
			t.Errorf("the call of the batch took %v", took)
		}
	})
}

// A slow server gets no more statements. If one row makes every batch hang, the calls continue alone.
func TestBatch_Slow(t *testing.T) {
	for duration, wantSingles := range map[time.Duration]int64{3 * batchTimeout / 2: 0, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			db := &batchDB{onBatch: respondAfter(duration, noRows)}
			releaseMany(t, db.newStore(t), 1)
			if db.batches.Load() != 2 || db.singles.Load() != wantSingles {
				t.Errorf("batches of %v: %d batches and %d single statements", duration, db.batches.Load(), db.singles.Load())
			}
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
			ctx, cancel := context.WithTimeout(batching, time.Second)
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
