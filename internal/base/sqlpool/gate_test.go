package sqlpool

import (
	"context"
	"database/sql/driver"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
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
	return fakeConn{&fakeDB{reply: func(context.Context, string) error {
		time.Sleep(time.Millisecond)
		if opened != db.generation.Load() {
			<-db.t.Context().Done()
		}
		return nil
	}}}, nil
}

// newSilentPool returns a Pool of this size, in which idle connections are open.
func newSilentPool(t *testing.T, size, idle int) (*silentDB, *Pool) {
	db := &silentDB{t: t}
	p := newPool(t, db, Config{})
	p.db.SetMaxOpenConns(size)
	p.db.SetMaxIdleConns(idle)
	occupyConnections(t, p.db, idle)()
	return db, p
}

// writeTogether makes n writes at once, each with 5 s, and returns how many have failed.
func writeTogether(t *testing.T, p *Pool, n int) int {
	ctx, cancel := context.WithTimeout(bg, 5*time.Second)
	defer cancel()
	var calls sync.WaitGroup
	var failed atomic.Int64
	began := time.Now()
	for range n {
		calls.Go(func() {
			if err := write(ctx, p, "job"); err != nil {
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

// In a bounded pool, one call notices the outage before the others arrive. Until then, nothing is rationed.
func TestDriverGate_MuteServerLeavesRoomInThePool(t *testing.T) {
	for _, c := range []struct{ size, callers, want int }{{0, 1, 9}, {10, 1, 9}, {10, 50, 9}, {4, 1, 3}, {0, 50, 80}} {
		synctest.Test(t, func(t *testing.T) {
			db, p := newSilentPool(t, c.size, 0)
			release := occupyConnections(t, p.db, 1) // the service uses the pool too
			writeTogether(t, p, 1)
			release()
			db.mute.Store(true)
			if c.size > 0 {
				writeTogether(t, p, 1)
			}
			for began := time.Now(); time.Since(began) < 30*time.Minute; time.Sleep(time.Minute) {
				writeTogether(t, p, c.callers)
			}
			if open := p.db.Stats().OpenConnections; open != c.want {
				t.Errorf("%+v: %d connections hang", c, open)
			}
		})
	}
}

// The calls that hang on a mute server do not keep the Pool from its replacement.
func TestDriverGate_FindsTheReplacementOfAMuteServer(t *testing.T) {
	for _, outage := range []time.Duration{10 * time.Second, time.Minute, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			db, p := newSilentPool(t, 10, 0)
			db.mute.Store(true)
			began := time.Now()
			time.AfterFunc(outage, func() { db.mute.Store(false) })
			for writeTogether(t, p, 1) > 0 {
				if time.Since(began) > 3*outage+10*time.Second {
					t.Fatalf("no call has succeeded after an outage of %v", outage)
				}
			}
		})
	}
}

// Only the calls that began before the first was abandoned meet the silent connections.
func TestDriverGate_SilentFailoverFailsOneRoundOfCalls(t *testing.T) {
	for _, c := range []struct {
		size, callers int
		own           bool
	}{{10, 1, false}, {2, 1, false}, {25, 12, false}, {MaxConnections, 50, true}} {
		synctest.Test(t, func(t *testing.T) {
			db, p := newSilentPool(t, c.size, c.size)
			if c.own {
				p.ownPool = &ownPool{db: p.db, replaces: true, shrink: time.NewTimer(time.Hour)}
			}
			db.generation.Add(1)
			writeTogether(t, p, c.callers)
			if failed := writeTogether(t, p, 50); failed > 0 {
				t.Errorf("%+v: %d later calls have failed", c, failed)
			}
		})
	}
}

// Requests keep arriving while the server is mute, and each leaves a call hanging if it gets a connection.
func TestDriverGate_RecoversSoonAfterAShortOutage(t *testing.T) {
	for size, interval := range map[int]time.Duration{16: 300 * time.Millisecond, 0: 10 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			db, p := newSilentPool(t, size, 0)
			db.mute.Store(true)
			began := time.Now()
			time.AfterFunc(4*time.Second, func() { db.mute.Store(false) })
			var calls sync.WaitGroup
			defer calls.Wait()
			for ; time.Since(began) < 8*time.Second; time.Sleep(interval) {
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(bg, time.Second)
					defer cancel()
					sent := time.Since(began)
					if err := write(ctx, p, "job"); err != nil && sent > 5*time.Second {
						t.Errorf("pool of %d: the call at %v: %v", size, sent, err)
					}
				})
			}
		})
	}
}

// slowCancelPool returns a Pool of this size. Its writes of the row "locked" ignore their context for blocked.
func slowCancelPool(t *testing.T, size int, blocked time.Duration) *Pool {
	p := newPool(t, &fakeDB{reply: func(_ context.Context, row string) error {
		if row == "locked" {
			wait.Sleep(t.Context(), blocked)
		}
		return nil
	}}, Config{})
	p.db.SetMaxOpenConns(size)
	p.db.SetMaxIdleConns(size)
	return p
}

func writeWithin(p *Pool, name string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(bg, limit)
	defer cancel()
	return write(ctx, p, name)
}

// A distant server needs longer than driverGrace to cancel a statement.
func TestDriverGate_ACanceledCallKeepsTheIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowCancelPool(t, 10, 200*time.Millisecond)
		occupyConnections(t, p.db, 10)()
		_ = writeWithin(p, "locked", 10*time.Millisecond)
		if err := writeWithin(p, "other", time.Second); err != nil || p.db.Stats().OpenConnections < 9 {
			t.Errorf("%d of 10 connections are left; error: %v", p.db.Stats().OpenConnections, err)
		}
	})
}

// The call spends most of its time waiting for the pool, and its statement is slow but does not hang.
func TestDriverGate_AWaitForThePoolStartsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowCancelPool(t, 10, 200*time.Millisecond)
		time.AfterFunc(990*time.Millisecond, occupyConnections(t, p.db, 10))
		_ = writeWithin(p, "locked", time.Second)
		if err := writeWithin(p, "other", time.Second); err != nil || p.db.Stats().OpenConnections < 9 {
			t.Errorf("%d of 10 connections are left; error: %v", p.db.Stats().OpenConnections, err)
		}
	})
}

func TestDriverGate_UsesAllOfAPoolThatIsNotShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowCancelPool(t, 3, time.Minute)
		for range 2 {
			go writeWithin(p, "locked", time.Hour)
		}
		synctest.Wait()
		if err := writeWithin(p, "other", time.Second); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
	})
}

// The next urgent call is far away. After a silent failover the first probe succeeds, and after a mute server a later one.
func TestDriverGate_OtherCallsDoNotWaitForAnUrgentOne(t *testing.T) {
	for _, mute := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			db, p := newSilentPool(t, 4, 2)
			if err := writeUrgently(p, "held"); err != nil {
				t.Fatal(err)
			}
			db.generation.Add(1)
			writeTogether(t, p, 2)
			limit := 100 * time.Millisecond
			if mute {
				db.mute.Store(true)
				_ = writeWithin(p, "probe", time.Second)
				db.mute.Store(false)
				limit = sparingProbePause
			}
			if err := writeWithin(p, "other", limit); err != nil {
				t.Errorf("mute: %v: %v", mute, err)
			}
		})
	}
}

// One connection serves 10 calls per second, and 40 arrive, each with 1 s.
func TestDriverGate_AnOverloadedPoolServesCallsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowCancelPool(t, 1, 100*time.Millisecond)
		p.ownPool = &ownPool{db: p.db, shrink: time.NewTimer(time.Hour)}
		var calls sync.WaitGroup
		var served atomic.Int64
		for range 800 {
			calls.Go(func() {
				if writeWithin(p, "locked", time.Second) == nil {
					served.Add(1)
				}
			})
			time.Sleep(25 * time.Millisecond)
		}
		calls.Wait()
		time.Sleep(time.Second)
		if served.Load() < 160 {
			t.Errorf("%d of 200 possible calls were served", served.Load())
		}
	})
}

// The service has used the pool. A call that waited in the gate first would wait twice, and an urgent one could miss its deadline.
func TestDriverGate_AHealthyPoolCompetesWithTheService(t *testing.T) {
	for _, c := range []struct{ size, taken, calls, waiting int }{{3, 0, 8, 5}, {10, 0, 30, 20}, {10, 10, 30, 30}} {
		synctest.Test(t, func(t *testing.T) {
			p := slowCancelPool(t, c.size, time.Second)
			release := occupyConnections(t, p.db, 1)
			_ = writeWithin(p, "other", time.Second)
			release()
			release = occupyConnections(t, p.db, c.taken)
			var calls sync.WaitGroup
			for range c.calls {
				calls.Go(func() { _ = writeWithin(p, "locked", 5*time.Second) })
			}
			synctest.Wait()
			if pool := p.db.Stats(); pool.InUse != c.size || int(pool.WaitCount) != c.waiting {
				t.Errorf("%+v: %d connections are in use, and %d calls wait", c, pool.InUse, pool.WaitCount)
			}
			release()
			calls.Wait()
		})
	}
}

// Urgent calls alone keep the only connection busy.
func TestDriverGate_UrgentCallsStarveNoOtherCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowCancelPool(t, 1, 10*time.Millisecond)
		p.ownPool = &ownPool{db: p.db, shrink: time.NewTimer(time.Hour)}
		var calls sync.WaitGroup
		defer calls.Wait()
		for range 3 {
			calls.Go(func() {
				for range 100 {
					_ = writeUrgently(p, "locked")
				}
			})
		}
		synctest.Wait()
		if err := writeWithin(p, "other", time.Second); err != nil {
			t.Error(err)
		}
	})
}

// A call hangs on a pool of four. Urgent calls do not wait behind the backlog, and after a success no call waits outside the pool.
func TestDriverGate_AHangingCallDoesNotHoldBackAFullPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowCancelPool(t, 4, time.Hour)
		go writeWithin(p, "locked", time.Second)
		synctest.Wait()
		var calls sync.WaitGroup
		wantInPool := func(n int64, call func()) {
			before := p.db.Stats().WaitCount
			for range n {
				calls.Go(call)
			}
			synctest.Wait()
			if waiting := p.db.Stats().WaitCount - before; waiting != n {
				t.Errorf("%d of %d calls wait in the pool", waiting, n)
			}
		}
		ordinary := func() { _ = writeWithin(p, "other", 5*time.Second) }

		release := occupyConnections(t, p.db, 3)
		wantInPool(10, ordinary)
		time.Sleep(2 * time.Second)
		wantInPool(1, func() { _ = writeUrgently(p, "held") })
		release()
		calls.Wait()

		release = occupyConnections(t, p.db, 3)
		wantInPool(10, ordinary)
		release()
		calls.Wait()
	})
}
