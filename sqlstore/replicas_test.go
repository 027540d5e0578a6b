package sqlstore

import (
	"context"
	"database/sql/driver"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The database's clock was set back by an hour. A replica that is no more counts as heard long ago all the
// same, and one that runs does not.
func TestCluster_HearsReplicasAlthoughTheClockWasSetBack(t *testing.T) {
	for _, runs := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			f := &fake{reply: func(_ context.Context, text string, _ []driver.NamedValue) answer {
				if strings.HasPrefix(text, "SELECT COUNT") {
					return one(int64(0))
				}
				written := began.Add(time.Hour).UnixMilli()
				if runs {
					written += int64(time.Since(began) / (5 * time.Second)) // by one each time
				}
				return one(false, "orders/1", "a:7400", written, time.Now().UnixMilli())
			}}
			r := &registry{name: "orders", store: f.on(t, SQLite, Config{}), table: SQLite.newTable("raftlease_cluster")}
			r.text = SQLite.clusterStatements("raftlease_cluster")
			_, _, age, err := r.lastHeard(t.Context(), "orders/1")
			if heard := age >= 0 && age < lately; heard != runs || err != nil {
				t.Errorf("a replica that runs: %t; heard %v ago, error %v", runs, age, err)
			}
			if took := time.Since(began); took > lately+time.Second {
				t.Errorf("it took %v", took)
			}
		})
	}
}
