package sqlstore

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// passCounter is a database in which every name has the same row, and that counts the passes of pruning.
type passCounter struct {
	row      response
	lastPass time.Duration // how long ago another store has made a pass; 0 if none has
	passes   atomic.Int64
}

func (c *passCounter) reply(_ context.Context, text string, args []driver.NamedValue) response {
	const now = int64(1e12)
	switch readsCursor := len(args) == 1 && args[0].Value == pruneCursorName; {
	case readsCursor && c.lastPass > 0:
		return oneRowOf(false, pruneCursorName, "", int64(7), int64(0), int64(0), now, int64(0), fmt.Appendf(nil, `{"at":%d}`, now-c.lastPass.Milliseconds()))
	case readsCursor:
		return noRows
	case strings.Contains(text, "ORDER BY name"):
		c.passes.Add(1)
		return noRows
	case strings.HasPrefix(text, "SELECT owner, token"):
		return c.row
	}
	return oneRowOf(int64(7))
}

func TestDefaultRetention_Passes(t *testing.T) {
	for name, c := range map[string]struct {
		dialect   Dialect
		retention time.Duration
		db        *passCounter
		locks     int // one a minute
		want      int64
	}{
		"one new name":                   {Postgres, 0, &passCounter{row: missingRow(1)}, 1, 1},
		"new names for 150 minutes":      {Postgres, 0, &passCounter{row: missingRow(1)}, 150, 4},
		"no new name":                    {Postgres, 0, &passCounter{row: freeRow(6)}, 150, 0},
		"all rows are kept":              {Postgres, KeepAllRows, &passCounter{row: missingRow(1)}, 1, 0},
		"SQL Server":                     {SQLServer, 0, &passCounter{row: missingRow(1)}, 1, 0},
		"another store's pass is old":    {Postgres, 0, &passCounter{row: missingRow(1), lastPass: 2 * time.Hour}, 1, 1},
		"another store's pass is recent": {Postgres, 0, &passCounter{row: missingRow(1), lastPass: 10 * time.Minute}, 1, 0},
	} {
		// The store is never closed, so a goroutine that outlasted its pass would fail the test.
		synctest.Test(t, func(t *testing.T) {
			s := (&fakeDB{reply: c.db.reply}).newStore(t, c.dialect, Config{Retention: c.retention})
			for range c.locks {
				if _, err := s.Acquire(bg, "order/1", "a", time.Minute); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
			}
			time.Sleep(24 * time.Hour)
			if got := c.db.passes.Load(); got != c.want {
				t.Errorf("%s: %d passes, want %d", name, got, c.want)
			}
		})
	}
}

func TestDefaultRetention_CloseDropsTheScheduledPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, began := &passCounter{row: missingRow(1)}, time.Now()
		s := (&fakeDB{reply: db.reply}).newStore(t, Postgres, Config{})
		if _, err := s.Acquire(bg, "order/1", "a", time.Minute); err != nil {
			t.Fatal(err)
		}
		s.Close()
		s.Close()
		took := time.Since(began)
		time.Sleep(time.Hour)
		if took > 0 || db.passes.Load() > 0 {
			t.Errorf("Close took %v, and %d passes followed", took, db.passes.Load())
		}
	})
}
