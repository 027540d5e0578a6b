package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/lease"
)

// callsWithAName lists the calls that take a name, by the operation that their errors state. Each uses it as the owner too.
func callsWithAName(ctx context.Context, s *Store) map[string]func(name string) (any, error) {
	grant := func(name string) lease.Grant { return lease.Grant{Name: name, Owner: name, Token: 7} }
	return map[string]func(string) (any, error){
		"acquire lease ": func(name string) (any, error) { return s.Acquire(ctx, name, name, time.Minute) },
		"acquire leases": func(name string) (any, error) { return s.AcquireAll(ctx, []string{name}, name, time.Minute) },
		"renew":          func(name string) (any, error) { return s.Renew(ctx, grant(name), time.Minute) },
		"release":        func(name string) (any, error) { return nil, s.Release(ctx, grant(name)) },
		"put":            func(name string) (any, error) { return nil, s.Put(ctx, grant(name), []byte("x")) },
		"get":            func(name string) (any, error) { return s.Get(ctx, name) },
		"list":           func(name string) (any, error) { return s.List(ctx, name) },
		"list leases":    func(name string) (any, error) { return dataTable{s}.ListNamed(ctx, []string{name}) },
		"update":         func(name string) (any, error) { return dataTable{s}.TryUpdate(ctx, name, time.Minute, nil) },
	}
}

// A driver that hangs reads its arguments after the call has returned.
func TestStore_StatementsAndResultsKeepNoCallerMemory(t *testing.T) {
	db := new(stallingDB)
	pool := sql.OpenDB(db)
	defer pool.Close()
	s, _ := Open(pool, SQLite)
	calls := callsWithAName(bg, s)
	calls["check"] = func(name string) (any, error) {
		tx, err := pool.Begin()
		if err != nil {
			return nil, err
		}
		defer tx.Rollback()
		return nil, s.Check(bg, tx, lease.Grant{Name: name, Owner: name, Token: 7})
	}
	calls["import"] = func(name string) (any, error) {
		return nil, s.writeData(bg, Contents{Records: []lease.Record{{Name: name, DataToken: 1}}}, tableView{})
	}
	for operation, call := range calls {
		db.args = nil
		var request borrow.Buffer
		name := request.String("order-1")
		result, err := call(name)
		request.Reuse()
		if kept := fmt.Sprint(db.args, result, err); len(db.args) == 0 || strings.Contains(kept, "XX") {
			t.Errorf("%s has kept the caller's memory, or sent nothing: %s", operation, kept)
		}
	}
}

func TestStore_WaitersAndSettingsKeepNoCallerMemory(t *testing.T) {
	var request borrow.Buffer
	name := request.String("orders")
	s := new(fakeDB).newStore(t, Postgres, Config{Table: name})
	registry := Cluster(s.db, Postgres, name).Registry()
	_, stop := s.Released(name)
	request.Reuse()
	if kept := fmt.Sprint(s.config.Table, s.table.name, s.listener.channel, s.listener.waitersByName, registry); strings.Contains(kept, "XX") {
		t.Fatalf("the store has kept the caller's memory: %s", kept)
	}
	stop()
}
