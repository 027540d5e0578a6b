package sqlpool

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func countShares(p *Pool) int {
	p.shares.mu.Lock()
	defer p.shares.mu.Unlock()
	return len(p.shares.rows)
}

// The driver cannot cancel the writes of a locked row, as when a load balancer sends cancel requests to another server.
func TestRowShares_CallersOfALockedRowLeaveConnections(t *testing.T) {
	const locked = 10 * time.Minute
	for _, callers := range []int{1, 4, 7} {
		synctest.Test(t, func(t *testing.T) {
			p := slowCancelPool(t, 10, locked)
			var retries sync.WaitGroup
			began := time.Now()
			for range callers {
				retries.Go(func() {
					for time.Since(began) < locked {
						_ = writeWithin(p, "locked", time.Second)
					}
				})
			}
			for ; time.Since(began) < locked; time.Sleep(time.Second) {
				if inUse := p.db.Stats().InUse; inUse > 9 {
					t.Errorf("%d callers have %d connections after %v", callers, inUse, time.Since(began))
					break
				}
				if err := writeUrgently(p, "held"); err != nil {
					t.Error(err)
				}
			}
			retries.Wait()
			time.Sleep(2 * locked)
			if left := countShares(p); left > 0 {
				t.Errorf("%d rows are still recorded", left)
			}
		})
	}
}

// The service has a connection, such as that of the locking transaction, and needs another. No urgent call is expected.
func TestRowShares_TrialsLeaveTheServiceAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowCancelPool(t, 10, time.Hour)
		defer occupyConnections(t, p.db, 1)()
		for range 600 {
			_ = writeWithin(p, "locked", time.Second)
			_ = writeWithin(p, "free", time.Second) // ends the outage, in which driverGate would leave a connection
		}
		if inUse := p.db.Stats().InUse; inUse != 9 {
			t.Errorf("%d connections are in use, want 9", inUse)
		}
		time.Sleep(2 * time.Hour)
	})
}

// More than half of the pool hangs on one row. The trial must not take an idle connection, which is silent too.
func TestRowShares_ATrialFindsTheNewPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, p := newSilentPool(t, 10, 10)
		db.generation.Add(1)
		var calls sync.WaitGroup
		for _, limit := range []time.Duration{100 * time.Millisecond, time.Second} {
			for range 6 {
				calls.Go(func() {
					if err := writeWithin(p, "hot", limit); err != nil && limit == time.Second {
						t.Error(err)
					}
				})
			}
			calls.Wait()
		}
		if countShares(p) > 0 {
			t.Error("the row is still limited after a success")
		}
	})
}

// The first trial hangs too, on a primary that is replaced afterwards. The next follows soon if the pool has room. It may take
// the last connection, because no urgent call is expected and the pool is not shared.
func TestRowShares_ATrialIsRepeated(t *testing.T) {
	for size, limit := range map[int]time.Duration{20: 0, 4: maxRowDelay} {
		synctest.Test(t, func(t *testing.T) {
			var replaced atomic.Bool
			p := newPool(t, &fakeDB{reply: func(context.Context, string) error {
				if !replaced.Load() {
					<-t.Context().Done()
				}
				return nil
			}}, Config{})
			p.db.SetMaxOpenConns(size)
			writeTogether(t, p, size/2)
			writeTogether(t, p, 1)
			replaced.Store(true)
			time.Sleep(limit)
			if writeTogether(t, p, 1) > 0 {
				t.Errorf("in a pool of %d, the row is still held back %v after the failover", size, limit+5*time.Second)
			}
		})
	}
}

// Trials that hang in a connect say nothing about the row.
func TestRowShares_AMuteServerDoesNotUseUpTheTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, p := newSilentPool(t, 10, 5)
		db.generation.Add(1)
		db.mute.Store(true)
		writeTogether(t, p, 5)
		writeTogether(t, p, 1)
		db.mute.Store(false)
		if failed := writeTogether(t, p, 5); failed > 0 {
			t.Errorf("%d calls have failed after the outage", failed)
		}
	})
}

// Two of four connections hang on the row, and so does the trial.
func TestRowShares_AnUrgentCallNeedsNoTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowCancelPool(t, 4, time.Minute)
		for range 2 {
			go writeWithin(p, "locked", time.Second)
		}
		time.Sleep(2 * time.Second)
		_ = writeWithin(p, "locked", time.Second)
		go writeUrgently(p, "locked")
		time.Sleep(5 * time.Second)
		if inUse := p.db.Stats().InUse; inUse != 4 {
			t.Errorf("%d connections are in use, want 4", inUse)
		}
		time.Sleep(2 * time.Minute)
	})
}
