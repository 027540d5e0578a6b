package sqltest

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/sqlstore"
)

// A store without any setting deletes the rows that were released more than 7 days ago, and no others. The stores of all
// databases wait for their first pass together.
func TestRetention_IsOnByDefault(t *testing.T) {
	skipIfShort(t)
	var passes sync.WaitGroup
	for _, name := range []string{"sqlite", "postgres", "pgbouncer", "mariadb", "mysql"} {
		passes.Go(func() { t.Run(name, func(t *testing.T) { checkDefaultRetention(t, databaseOpeners[name](t)) }) })
	}
	passes.Wait()
}

func checkDefaultRetention(t *testing.T, d database) {
	first := d.newStoreWithConfig(t, sqlstore.Config{Retention: sqlstore.KeepAllRows})
	for _, name := range []string{"order/1", "order/2", "kept/young"} {
		release(t, first, acquire(t, first, name, "a", time.Minute))
	}
	g := acquire(t, first, "kept/data", "a", time.Minute)
	must(t, first.Put(bg, g, []byte("paused")))
	release(t, first, g)
	acquire(t, first, "kept/held", "a", time.Hour)
	age := func(by time.Duration, where string) {
		d.exec(t, fmt.Sprintf("UPDATE %s SET updated = updated - %d, token = token - %d WHERE %s", d.table, by.Milliseconds(), by.Microseconds(), where))
	}
	age(sqlstore.DefaultRetention+time.Hour, "name <> 'kept/young'")
	age(sqlstore.DefaultRetention-time.Hour, "name = 'kept/young'")

	s := d.newStore(t)
	defer s.Close()
	release(t, s, acquire(t, s, "kept/new", "a", time.Minute))
	for began := time.Now(); d.countRows(t, "order/") > 0; time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > waitTimeout {
			t.Fatal("the old rows are still there")
		}
	}
	if n := d.countRows(t, "kept/"); n != 4 {
		t.Errorf("%d rows were kept, want 4", n)
	}
}
