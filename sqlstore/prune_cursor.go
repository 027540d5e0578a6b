package sqlstore

import (
	"context"
	"encoding/json"
)

// pruneCursorName is the name of the row that holds the pruneCursor. That row has no owner and no data token, so no release
// lists or exports it.
const pruneCursorName = "raftlease pruning"

// pruneCursor is the state of the latest pass, which all stores of a table share. It only saves work: passes that overlap are safe.
type pruneCursor struct {
	After string `json:"after"` // the last name that the pass has finished; "" after the end of the pass
	Kept  int64  `json:"kept"`  // the rows that the pass has left so far
	At    int64  `json:"at"`    // the database's time of the latest step, in milliseconds

	exists bool  // the row exists
	token  int64 // of the row; each write raises it
}

// readPruneCursor returns the cursor and the database's time in milliseconds. Both are zero if there is no cursor.
func (s *Store) readPruneCursor(ctx context.Context) (cursor pruneCursor, now int64, err error) {
	row, found, err := (&call{Store: s}).readRowWithData(ctx, pruneCursorName)
	if err != nil || !found {
		return cursor, 0, err
	}
	if json.Unmarshal(row.data, &cursor) != nil {
		cursor = pruneCursor{} // the next pass starts over
	}
	cursor.exists, cursor.token = true, row.token
	return cursor, row.now, nil
}

// saveCursor writes the cursor of p. If another process has written it since p has, the error is errPassTaken, unless p insists.
func (p *prunePass) saveCursor(ctx context.Context, now int64) error {
	p.cursor.At = now
	var delay backoff
	for range maxIneffectiveWrites {
		written, err := p.tryWriteCursor(ctx)
		if err != nil || written {
			p.saved = written
			return err
		}
		delay.wait(ctx)
		other, _, err := p.store.readPruneCursor(ctx)
		if err != nil {
			return err
		}
		if !p.insists && other.token != p.cursor.token {
			return errPassTaken
		}
		p.cursor.exists, p.cursor.token = other.exists, other.token
	}
	return (&call{Store: p.store}).finalError(ctx, errWriteIgnored)
}

// tryWriteCursor writes the cursor if its row is as p last saw it.
func (p *prunePass) tryWriteCursor(ctx context.Context) (written bool, err error) {
	c := &call{Store: p.store}
	if err := c.requireSafeTable(ctx, c.table, !p.cursor.exists); err != nil {
		return false, err
	}
	data, err := json.Marshal(p.cursor)
	if err != nil {
		return false, err
	}
	next := max(p.cursor.token+1, p.cursor.At*1000)
	text, args := p.sql.insertCursor, []any{pruneCursorName, data, next}
	if p.cursor.exists {
		text, args = p.sql.updateCursor, []any{pruneCursorName, data, p.cursor.token, next}
	}
	err = c.retry(ctx, effectNone, func(ctx context.Context) (err error) {
		written, err = c.write(ctx, writeAccess, text, args...)
		if c.isDuplicate(err) {
			return nil
		}
		return err
	})
	if written {
		p.cursor.exists, p.cursor.token = true, next
	}
	return written, err
}
