package sqlstore

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

// Replicas of all releases share the row, so the keys of the record must not change.
func TestCluster_StoredRecord(t *testing.T) {
	const stored = `{"cluster":"c","origin":"o","generation":1,"change":2,"term":3,` +
		`"voters":[[{"server":"s","place":"a/s"}]],"ttl":4000000000,"token":5,"dataLost":6,"savedData":"none"}`
	record := cluster.Record{
		Cluster: "c", Origin: "o", Generation: 1, Change: 2, Term: 3,
		Voters: [][]cluster.Voter{{{Server: "s", Place: "a/s"}}}, TTL: 4 * time.Second, Token: 5,
		DataLost: 6, SavedData: "none",
	}
	insert := func(_ string, args []driver.NamedValue) response {
		if args[1].Value != stored {
			t.Errorf("the row has %v, want %s", args[1].Value, stored)
		}
		return oneRowOf(int64(1))
	}
	probe, noRow, row := oneRowOf(int64(0)), oneRowOf(false, nil, nil, nil, int64(1)), oneRowOf(false, "orders", stored, int64(1), int64(1))
	s := scriptedDB(t, respond(probe), respond(noRow), insert, respond(row)).newStore(t, Postgres, Config{})
	registry := Cluster(s.db, Postgres, "orders").Registry()
	if err := registry.Swap(bg, cluster.Record{}, record); err != nil {
		t.Fatal(err)
	}
	if got, err := registry.Load(bg); !reflect.DeepEqual(got, record) || err != nil {
		t.Errorf("%+v, error %v, want %+v", got, err, record)
	}
}

// raftlease.Open prints the registry in its error, and a tool may call it without Validate.
func TestCluster_ReportsAnInvalidTable(t *testing.T) {
	registry := Config{Table: "my-leases"}.Cluster(new(sql.DB), Postgres, "orders").Registry()
	if got, want := fmt.Sprint(registry), Postgres.String()+":orders"; got != want {
		t.Fatalf("the registry prints as %q, want %q", got, want)
	}
	if _, err := registry.Load(bg); !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("Load: %v, want %v", err, lease.ErrInvalid)
	}
}
