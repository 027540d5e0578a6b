package sqltest

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/sqlstore"
)

func registry(db *sql.DB) cluster.Registry {
	return sqlstore.Cluster(db, sqlstore.SQLite, "orders").Registry()
}

// G1: a data directory counts as lost only when an operator declares it lost. Silence alone is not enough, and the
// declaration is refused while the directory's replica runs.
func TestCluster_OnlyOperatorDeclaresDirectoryLost(t *testing.T) {
	db := openSQLite(t).DB
	r := registry(db)
	a, b := cluster.Replica{Node: "a", Server: "1", Address: "a:7400"}, cluster.Replica{Node: "b", Server: "2", Address: "b:7400"}
	place, _ := r.Place(bg, a)
	voters := [][]cluster.Voter{{{Server: "1", Place: place}}}
	if err := r.Swap(bg, cluster.Record{}, cluster.Record{Cluster: "x", Voters: voters}); err != nil {
		t.Fatal(err)
	}
	checkGone := func(want bool, when string) {
		t.Helper()
		if gone, err := r.Gone(bg, place); gone != want || err != nil {
			t.Errorf("%s: gone %v, error %v, want %v", when, gone, err, want)
		}
	}
	checkFound := func(want ...string) {
		t.Helper()
		if got, err := r.Find(bg, b); !slices.Equal(got, want) || err != nil {
			t.Errorf("found %q, error %v, want %q", got, err, want)
		}
	}
	advanceTime := func(d time.Duration) {
		if _, err := db.Exec("UPDATE raftlease_cluster SET updated = updated - ? WHERE name <> 'orders'", d.Milliseconds()); err != nil {
			t.Fatal(err)
		}
	}
	declare := func(place, refusal string) {
		t.Helper()
		err := r.(cluster.Declarer).DeclareGone(bg, place)
		if (refusal == "" && err != nil) || (refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal))) {
			t.Errorf("declare %q gone: %v, want %q", place, err, refusal)
		}
	}
	checkGone(false, "before it registered")
	if _, err := r.Find(bg, a); err != nil {
		t.Fatal(err)
	}
	declare(place, "stop the replica and wait")
	declare("b/2", "its voters are at a/1")
	checkFound("a:7400", "b:7400")
	advanceTime(time.Hour)
	checkGone(false, "after an hour of silence")
	checkFound("b:7400")
	advanceTime(365 * 24 * time.Hour)
	checkFound("b:7400")
	checkGone(false, "after a year")
	declare(place, "")
	declare(place, "")
	checkGone(true, "after the declaration")
	checkFound("b:7400")
	if _, err := r.Find(bg, a); err != nil {
		t.Fatal(err)
	}
	checkGone(false, "when it runs after all")
}

// G1: the directory of the only voter is copied to another host and started there. The copy must not open, although
// only the database knows of both processes.
func TestCluster_CopyOfTheOnlyVoter(t *testing.T) {
	db := openSQLite(t).DB
	open := func(dir string) (*raftlease.Node, error) {
		return raftlease.Open(raftlease.Config{Dir: dir, Listen: loopback.Addr(t), Cluster: sqlstore.Cluster(db, sqlstore.SQLite, "orders")})
	}
	dir, other := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
	n, err := open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Ready(bg); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(other, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	for range 3 { // retry, as a process supervisor would
		if second, err := open(other); !errors.Is(err, raftlease.ErrDirectory) {
			t.Errorf("a copy opens: %v, want %v", err, raftlease.ErrDirectory)
			second.Close()
		}
	}
}

// All replicas stop and restart at new addresses. They find each other at once, even if the database's clock was set
// back meanwhile.
func TestCluster_FindsReplicasThatJustMoved(t *testing.T) {
	db := openSQLite(t).DB
	r := registry(db)
	find := func(disk, address string) []string {
		t.Helper()
		found, err := r.Find(bg, cluster.Replica{Node: disk, Server: disk, Address: address})
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	for _, ahead := range []time.Duration{0, 5 * time.Minute} {
		find("1", "a:7400")
		if _, err := db.Exec("UPDATE raftlease_cluster SET updated = updated + ?", ahead.Milliseconds()); err != nil {
			t.Fatal(err)
		}
		now := fmt.Sprintf("b%d:7400", ahead)
		find("1", now)
		if found := find("2", "c:7400"); !slices.Contains(found, "a:7400") || !slices.Contains(found, now) {
			t.Errorf("with a clock that is %v behind: found %q, want a:7400, where a copy may run, and %s", ahead, found, now)
		}
	}
}

// The printed schema is equivalent to the one that a registry creates.
func TestDialect_ClusterSchemaIsRunByHand(t *testing.T) {
	db := openSQLite(t).DB
	text, err := sqlstore.SQLite.ClusterSchema("")
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := db.Exec(text); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := db.Exec("PRAGMA query_only = on"); err != nil { // the registry can now no longer create the table itself
		t.Fatal(err)
	}
	if _, err := registry(db).Load(bg); err != nil {
		t.Error(err)
	}
}

func TestCluster_RejectsInvalidConfigAndTable(t *testing.T) {
	db := openSQLite(t).DB
	for want, c := range map[string]cluster.Cluster{
		"1 to 64 letters": sqlstore.Cluster(db, sqlstore.SQLite, "a/b"),
		"Table":           sqlstore.Config{Table: "a b"}.Cluster(db, sqlstore.SQLite, "orders"),
	} {
		if err := c.Registry().(cluster.Validator).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	r := registry(db)
	if _, err := r.Load(bg); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec("INSERT INTO raftlease_cluster VALUES ('orders', '{', 1)"); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Load(bg); err == nil || !strings.Contains(err.Error(), "delete the row while") {
		t.Errorf("a damaged record: %v", err)
	}
	if err := r.Swap(bg, cluster.Record{}, cluster.Record{Cluster: "x"}); err == nil || errors.Is(err, cluster.ErrChanged) {
		t.Errorf("swap over a damaged record: %v", err)
	}
	if _, err := db.Exec("DROP TABLE raftlease_cluster; CREATE TABLE raftlease_cluster (name text)"); err != nil {
		t.Fatal(err)
	}
	if _, err := registry(db).Load(bg); err == nil || !strings.Contains(err.Error(), "match this schema") {
		t.Errorf("a table of another shape: %v", err)
	}
}
