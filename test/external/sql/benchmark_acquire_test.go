package sqltest

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/sqlstore"
)

// BenchmarkStore_AcquireAgainstUpsert compares the first and a later acquire of a name with a bare
// single-statement upsert. Commits are durable. The calls alternate, so load affects them alike.
func BenchmarkStore_AcquireAgainstUpsert(b *testing.B) {
	b.Run("postgres", func(b *testing.B) {
		server := startPrivateServer(b, func() (*servers.Server, error) { return servers.Postgres("fsync=on") })
		benchmarkAgainstUpsert(b, open(b, sqlstore.Postgres, "pgx", server.DSN, "leases"))
	})
	b.Run("sqlite", func(b *testing.B) {
		dsn := filepath.Join(b.TempDir(), "leases.db") + "?_pragma=journal_mode(wal)&_pragma=synchronous(full)"
		benchmarkAgainstUpsert(b, open(b, sqlstore.SQLite, "sqlite", dsn, "leases"))
	})
}

func benchmarkAgainstUpsert(b *testing.B, d database) {
	s := d.newStore(b)
	d.exec(b, "CREATE TABLE bare (name text PRIMARY KEY, owner text, token bigint, expires bigint)")
	upsert := fmt.Sprintf(`INSERT INTO bare (name, owner, token, expires) VALUES ($1, 'a', 1, %[1]s + 60000)
ON CONFLICT (name) DO UPDATE SET owner = 'a', token = bare.token + 1, expires = %[1]s + 60000
WHERE bare.expires <= %[1]s RETURNING token`, clockExpression(d.dialect))
	took := map[string][]time.Duration{}
	for i := 0; b.Loop(); i++ {
		name := fmt.Sprint("job", i)
		began := time.Now()
		must(b, d.QueryRowContext(bg, upsert, name).Scan(new(int64)))
		took["upsert"] = append(took["upsert"], time.Since(began))
		for _, what := range []string{"first", "later"} {
			began := time.Now()
			g := acquire(b, s, name, "a", time.Minute)
			took[what] = append(took[what], time.Since(began))
			release(b, s, g)
		}
	}
	median := func(what string) float64 {
		slices.Sort(took[what])
		return float64(took[what][len(took[what])/2].Microseconds())
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median("upsert"), "µs/upsert")
	b.ReportMetric(median("first")/median("upsert"), "first/upsert")
	b.ReportMetric(median("later")/median("upsert"), "later/upsert")
}
