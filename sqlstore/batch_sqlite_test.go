package sqlstore

import (
	"context"
	"database/sql/driver"
	"testing"
)

// Some drivers lose later writes after an interrupt, so no statement may have a context that can end, alone or in a batch.
func TestSQLite_NoWriteCanBeInterrupted(t *testing.T) {
	db := &fakeDB{reply: func(ctx context.Context, text string, _ []driver.NamedValue) response {
		if ctx.Done() != nil {
			t.Errorf("the driver can interrupt: %s", text)
		}
		return oneRowOf(int64(7))
	}}
	s := db.newStore(t, SQLite, Config{})
	for _, ctx := range []context.Context{bg, batching} {
		if err := s.Release(ctx, grantA); err != nil {
			t.Error(err)
		}
	}
}
