package sqlstore

import (
	"context"
	"database/sql/driver"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The database's clock was set back by an hour. A stopped replica still counts as inactive, and a running one as
// active.
func TestCluster_DetectsActivityAfterClockSetBack(t *testing.T) {
	for _, runs := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			f := &fakeDB{reply: func(_ context.Context, text string, _ []driver.NamedValue) response {
				if strings.HasPrefix(text, "SELECT COUNT") {
					return oneRowOf(int64(0))
				}
				written := began.Add(time.Hour).UnixMilli()
				if runs {
					written += int64(time.Since(began) / (5 * time.Second)) // each write of the replica adds one to the version
				}
				return oneRowOf(false, "orders/1", "a:7400", written, time.Now().UnixMilli())
			}}
			r := &registry{name: "orders", store: f.newStore(t, SQLite, Config{}), table: SQLite.newTable("raftlease_cluster")}
			r.statements = SQLite.clusterStatements("raftlease_cluster")
			_, _, age, err := r.readActivity(t.Context(), "orders/1")
			if heard := age >= 0 && age < activeWindow; heard != runs || err != nil {
				t.Errorf("replica running: %t; last write %v ago, error %v", runs, age, err)
			}
			if took := time.Since(began); took > activeWindow+time.Second {
				t.Errorf("it took %v", took)
			}
		})
	}
}
