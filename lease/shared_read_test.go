package lease_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/lease"
)

// A caller that joins a read neither inherits the end of the first caller's context, nor waits beyond its own.
func TestShareRead(t *testing.T) {
	const readTime = 10 * time.Second
	for name, c := range map[string]struct {
		firstLimit, ownLimit time.Duration
		wantReader           string
		wantErr              error
		wantAfter            time.Duration
	}{
		"the first read succeeds":   {time.Hour, time.Hour, "first", nil, readTime},
		"the first caller gives up": {9 * time.Second, 18 * time.Second, "", context.DeadlineExceeded, 18 * time.Second},
		"the first is impatient":    {time.Second, time.Hour, "second", nil, readTime},
		"this caller gives up":      {time.Hour, time.Second, "", lease.ErrUnavailable, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(readTime)
			read := func(reader string, limit time.Duration) ([]lease.Record, error) {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				return lease.ShareRead(ctx, "store", "topic", func() ([]lease.Record, error) {
					select {
					case <-time.After(readTime):
						return []lease.Record{{Name: reader}}, nil
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				})
			}
			go func() { _, _ = read("first", c.firstLimit) }()
			synctest.Wait()
			began := time.Now()
			records, err := read("second", c.ownLimit)
			if !errors.Is(err, c.wantErr) || (err == nil && records[0].Name != c.wantReader) || time.Since(began) != c.wantAfter {
				t.Errorf("%s: got %v and %v after %v", name, records, err, time.Since(began))
			}
		})
	}
}

// Callers that give up before a read can end do not delay the patient ones, and those still share their reads.
func TestShareRead_BehindImpatientCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readTime, shortLimit = 30 * time.Millisecond, 20 * time.Millisecond
		var callers sync.WaitGroup
		var reads atomic.Int64
		for i := range 200 {
			time.Sleep(time.Millisecond)
			callers.Go(func() {
				limit, began := shortLimit, time.Now()
				if i%2 == 1 {
					limit = time.Second
				}
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				_, _ = lease.ShareRead(ctx, "store", "topic", func() ([]lease.Record, error) {
					reads.Add(1)
					wait.Sleep(ctx, readTime)
					return nil, ctx.Err()
				})
				if took := time.Since(began); took > readTime {
					t.Errorf("caller %d has taken %v", i, took)
				}
			})
		}
		callers.Wait()
		if reads.Load() > 20 {
			t.Errorf("%d reads for 200 callers", reads.Load())
		}
	})
}
