package sqltest

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/sqlstore"
)

// registry returns the registry of a new replica, with its own connection pool.
func (d database) registry(t testing.TB) cluster.Registry {
	t.Helper()
	c := sqlstore.Config{Table: d.table}
	r := c.Cluster(d.newPool(t), d.dialect, "orders").Registry()
	if _, err := r.Load(bg); err != nil { // creates the table
		t.Fatal(err)
	}
	return r
}

func TestCluster_Contract(t *testing.T) {
	run := func(t *testing.T, d database) {
		clustertest.Run(t, "/var/lib/orders", func(t testing.TB) []cluster.Registry {
			d.table = uniqueTable()
			return []cluster.Registry{d.registry(t), d.registry(t), d.registry(t)}
		})
	}
	forEachDatabase(t, run)
	forEachErrorProneSetting(t, run)
}

// G1: declaring a data directory lost works the same on every database.
func TestCluster_DeclareGone(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		d.table = uniqueTable()
		r := d.registry(t)
		self := cluster.Replica{Node: "a", Server: "1", Address: "a:7400"}
		place, _ := r.Place(bg, self)
		if err := r.Swap(bg, cluster.Record{}, cluster.Record{Cluster: "x", Voters: [][]cluster.Voter{{{Server: "1", Place: place}}}}); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Find(bg, self); err != nil {
			t.Fatal(err)
		}
		declarer := r.(cluster.Declarer)
		if err := declarer.DeclareGone(bg, place); err == nil {
			t.Error("a running replica was declared lost")
		}
		d.exec(t, "UPDATE "+d.table+"_cluster SET updated = updated - 3600000 WHERE name <> 'orders'")
		if err := declarer.DeclareGone(bg, place); err != nil {
			t.Error(err)
		}
		if gone, err := r.Gone(bg, place); !gone || err != nil {
			t.Errorf("gone %v, error %v", gone, err)
		}
	})
}

// A follower registers its address without listing the others, so its cost does not grow with the cluster.
func TestCluster_FollowerDoesNotListReplicas(t *testing.T) {
	r := openSQLite(t).registry(t)
	find := func(self cluster.Replica) []string {
		addresses, err := r.Find(bg, self)
		must(t, err)
		return addresses
	}
	leader := cluster.Replica{Node: "a", Server: "1", Address: "a:7400"}
	find(leader)
	if got := find(cluster.Replica{Node: "b", Server: "2", Address: "b:7400", Following: true}); len(got) != 1 || got[0] != "b:7400" {
		t.Errorf("the follower finds %q, want only itself", got)
	}
	if got := find(leader); len(got) != 2 {
		t.Errorf("the leader finds %q, want both", got)
	}
}

// A running replica must not create a dropped table, because the application's restore would then fail.
func TestCluster_ExplainsADroppedTable(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		d.table = uniqueTable()
		running := d.registry(t)
		d.exec(t, "DROP TABLE "+d.table+"_cluster")
		for range 2 {
			_, err := running.Load(bg)
			if err == nil || !strings.Contains(err.Error(), "restore it, or restart one member") {
				t.Errorf("got %v, want the remedy", err)
			}
		}
		d.registry(t) // a member restarts
		must(t, running.Swap(bg, cluster.Record{}, cluster.Record{Cluster: "x"}))
	})
}
