package sqltest

import (
	"testing"
	"time"
)

// Table names are quoted, so reserved words and upper case work. They may be qualified with a schema.
func TestConfig_TableNames(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		schema := map[string]string{"sqlite": "main", "postgres": "public", "sqlserver": "dbo"}[d.dialect.String()]
		if schema == "" {
			if err := d.QueryRowContext(bg, "SELECT DATABASE()").Scan(&schema); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"order", "l", "n", "r", "now", "token", "Select_" + uniqueTable()[7:], schema + "." + uniqueTable()} {
			t.Run(name, func(t *testing.T) {
				d.table = name
				s := d.newStore(t)
				g := acquire(t, s, "job", "a", time.Minute)
				if _, err := s.Renew(bg, g, time.Minute); err != nil {
					t.Error(err)
				}
				if err := s.Migrate(bg); err != nil {
					t.Errorf("migrate again: %v", err)
				}
				checkTokenIncreased(t, acquire(t, s, "other", "a", time.Minute), g)
			})
		}
	})
}

// PostgreSQL updates a lease in place, without a new entry in any index.
func TestStore_RenewalsAreHOT(t *testing.T) {
	d := openPostgres(t)
	s := d.newStore(t)
	g := acquire(t, s, "job", "a", time.Minute)
	const renewals = 500
	for range renewals {
		if _, err := s.Renew(bg, g, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	stats := func(column string) int64 {
		return d.queryCount(t, "SELECT "+column+" FROM pg_stat_user_tables WHERE relname = '"+d.table+"'")
	}
	// A session reports its statistics only after it has been idle for a while.
	eventually(t, "the statistics of the table", func() bool { return stats("n_tup_upd") >= renewals })
	if all, hot := stats("n_tup_upd"), stats("n_tup_hot_upd"); hot < all*9/10 {
		t.Errorf("%d of %d updates were HOT, want nearly all", hot, all)
	}
}
