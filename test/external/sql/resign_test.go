package sqltest

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cluster"
)

// The last replica saves as much data as a record may hold, and resigns. Its successor finds both, even after longer
// than the table keeps the rows of replicas.
func TestCluster_ResignAndSavedData(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		d.table = uniqueTable()
		r := d.registry(t)
		self := cluster.Replica{Node: "a", Server: "1", Address: "a:7400"}
		place, err := r.Place(bg, self)
		must(t, err)
		for _, self.Address = range []string{"a:7400", "moved:7400"} {
			_, err := r.Find(bg, self)
			must(t, err)
		}
		final := cluster.Record{Cluster: "x", Voters: [][]cluster.Voter{{{Server: "1", Place: place}}}, SavedData: strings.Repeat("a+/B", 934<<8)}
		must(t, r.Swap(bg, cluster.Record{}, final))
		for range 2 {
			must(t, r.(cluster.Resigner).Resign(bg, self))
		}
		start := func(server string) (found []string, gone bool) {
			found, err := r.Find(bg, cluster.Replica{Node: server, Server: server, Address: server + ":7400"})
			must(t, err)
			gone, err = r.Gone(bg, place)
			must(t, err)
			return found, gone
		}
		if found, gone := start("b"); !slices.Equal(found, []string{"b:7400"}) || !gone {
			t.Errorf("a new replica finds %q; the old one is gone: %t", found, gone)
		}
		d.exec(t, "UPDATE "+d.table+"_cluster SET updated = updated - 4000000000 WHERE name <> 'orders'") // 46 days
		if _, gone := start("c"); !gone {
			t.Error("the row of a recorded voter was deleted")
		}
		if got, err := r.Load(bg); err != nil || !got.Equal(final) {
			t.Errorf("the record has %d bytes of saved data, want %d; error %v", len(got.SavedData), len(final.SavedData), err)
		}
		must(t, r.Swap(bg, final, cluster.Record{Cluster: "y"}))
		if _, gone := start("d"); gone {
			t.Error("an old row was kept although the record no longer names it")
		}
	})
}
