package waiting

import (
	"context"
	"crypto/sha256"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	connectionsPerReplica = 16 // as with sqlstore.Connect
	connectDelays         = 8  // opening a connection takes as long as this many messages
)

// database models a PostgreSQL server for the statements with which sqlstore waits for a lease, renews and releases it. It
// is a driver.Connector. As on the server, a write locks its row until it has committed, reads see only committed rows, and
// a statement is executed even if its caller gives up.
type database struct {
	delay      func() time.Duration // of a message or a commit
	statements sync.WaitGroup

	mu        sync.Mutex
	rows      map[string]row
	rowLocks  map[string]chan struct{}
	listeners map[*func(payload string)]bool
	unknown   error // about a statement that is not modeled
}

// row has its times in milliseconds. Its token is 0 if it does not exist.
type row struct {
	owner               string
	token, ttl, expires int64
}

func (r row) isLive() bool { return r.owner != "" && r.expires > time.Now().UnixMilli() }

func newDatabase(delay func() time.Duration) *database {
	return &database{delay: delay, rows: map[string]row{}, rowLocks: map[string]chan struct{}{}, listeners: map[*func(string)]bool{}}
}

func (d *database) close() error {
	d.statements.Wait()
	return d.unknown
}

// execute recognizes a statement by a part of its text, and returns its result. The arguments of each are described in
// sqlstore/statements.go.
func (d *database) execute(text string, args []driver.NamedValue) (result, error) {
	has := func(part string) bool { return strings.Contains(text, part) }
	word := func(i int) string { return args[i].Value.(string) }
	number := func(i int) int64 { return args[i].Value.(int64) }
	granted := func(token int64) row { return row{word(1), token, number(3), time.Now().UnixMilli() + number(4)} }
	switch {
	case has("has_function_privilege"):
		return result{{true, true}}, nil
	case has("current_schemas"): // the search path has one schema, which has the table
		return result{{"current", "public", true, int64(1)}, {"default", "public", true, int64(1)}}, nil
	case has("pg_typeof"): // the columns have the right types
		return result{{true}}, nil
	case has("client_encoding"): // the server converts no names
		return nil, nil
	case has("row_security_active"): // the role sees all rows
		return result{{false}}, nil
	case has("pg_index"): // the table has its primary key
		return result{{true, true, true}}, nil
	case len(args) == 1 && word(0) == "raftlease pruning": // another store has just deleted the old rows
		now := time.Now().UnixMilli()
		return result{{false, word(0), "", int64(1), int64(0), int64(0), now, int64(0), fmt.Appendf(nil, `{"at":%d}`, now)}}, nil
	case has("SELECT owner, token"):
		return d.read(word(0)), nil
	case has("ON name >= $1"):
		return d.list(word(0)), nil
	case has("transaction_read_only") && len(args) == 1: // a Get, whose columns are those of a list
		return slices.DeleteFunc(d.list(word(0)), func(r []driver.Value) bool { return r[1] != word(0) }), nil
	case has("INSERT INTO"), has("token   = CASE"): // a first and a later grant
		return d.write(word(0), func(r row) (row, bool) {
			isExpected := r.token == number(2) || r.token == 0
			if r.isLive() {
				return granted(r.token), isExpected && r.owner == word(1)
			}
			return granted(max(r.token+1, time.Now().UnixMicro())), isExpected
		}), nil
	case has("expires = CASE"): // a renewal
		return d.write(word(0), func(r row) (row, bool) {
			return granted(r.token), r.isLive() && r.owner == word(1) && r.token == number(2)
		}), nil
	case has("SET owner = ''"): // a release
		released := d.write(word(0), func(r row) (row, bool) { return row{token: r.token}, r.owner == word(1) && r.token == number(2) })
		if len(released) > 0 && has("pg_notify") {
			payload := word(0)
			if has("sha256") {
				sum := sha256.Sum256([]byte(payload))
				payload = hex.EncodeToString(sum[:2])
			}
			d.notify(payload)
		}
		return released, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unknown = fmt.Errorf("add this statement to the model of the database:\n%s", text)
	return nil, d.unknown
}

func (d *database) read(name string) result {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r, ok := d.rows[name]; ok {
		return result{{r.owner, r.token, r.ttl, r.expires, time.Now().UnixMicro(), false}}
	}
	return result{{nil, nil, nil, nil, time.Now().UnixMicro(), false}}
}

func (d *database) list(prefix string) (found result) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, r := range d.rows {
		if strings.HasPrefix(name, prefix) && r.isLive() {
			found = append(found, []driver.Value{false, name, r.owner, r.token, r.ttl, r.expires, time.Now().UnixMilli(), int64(0), nil})
		}
	}
	return found
}

// write locks a row and calls update. If that returns true, write commits the new row and returns its token.
func (d *database) write(name string, update func(row) (row, bool)) result {
	d.mu.Lock()
	if d.rowLocks[name] == nil {
		d.rowLocks[name] = make(chan struct{}, 1) // virtual time would stand still during the wait for a mutex
	}
	lock := d.rowLocks[name]
	d.mu.Unlock()
	lock <- struct{}{}
	defer func() { <-lock }()

	d.mu.Lock()
	r, changed := update(d.rows[name])
	d.mu.Unlock()
	if !changed {
		return nil
	}
	time.Sleep(d.delay())
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rows[name] = r
	return result{{r.token}}
}

func (d *database) notify(payload string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for notify := range d.listeners {
		d.statements.Go(func() {
			time.Sleep(d.delay())
			(*notify)(payload)
		})
	}
}

// listen is a sqlstore.Listener.
func (d *database) listen(ctx context.Context, _ string, notify func(payload string)) error {
	if _, err := d.Connect(ctx); err != nil {
		return err
	}
	d.mu.Lock()
	d.listeners[&notify] = true
	d.mu.Unlock()
	notify("")
	<-ctx.Done()
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.listeners, &notify)
	return ctx.Err()
}

// Connect implements driver.Connector.
func (d *database) Connect(ctx context.Context) (driver.Conn, error) {
	return connection{d}, sleep(ctx, connectDelays*d.delay())
}

// Driver implements driver.Connector.
func (*database) Driver() driver.Driver { return nil }

// connection implements driver.Conn and driver.QueryerContext.
type connection struct{ *database }

func (connection) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (connection) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }
func (connection) Close() error                        { return nil }

func (c connection) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	var rows result
	done := make(chan error, 1)
	c.statements.Go(func() {
		time.Sleep(c.delay())
		var err error
		rows, err = c.execute(text, args)
		time.Sleep(c.delay())
		done <- err
	})
	select {
	case err := <-done:
		return &rows, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// result implements driver.Rows.
type result [][]driver.Value

func (*result) Close() error { return nil }

func (r *result) Columns() []string {
	if len(*r) == 0 {
		return nil
	}
	return make([]string, len((*r)[0]))
}

func (r *result) Next(dest []driver.Value) error {
	if len(*r) == 0 {
		return io.EOF
	}
	copy(dest, (*r)[0])
	*r = (*r)[1:]
	return nil
}
