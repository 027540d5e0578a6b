package sqltest

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/sqlstore"
)

// BenchmarkStore_ReleaseNotifies measures the cost of notifications when 16 callers acquire and release concurrently
// with durable commits. PostgreSQL serializes the commits of transactions that notify.
func BenchmarkStore_ReleaseNotifies(b *testing.B) {
	s := servers.Require(b, func() (*servers.Server, error) { return servers.Postgres() })
	b.Cleanup(func() {
		if err := s.Close(); err != nil {
			b.Error(err)
		}
	})
	d := open(b, sqlstore.Postgres, s.Driver, s.DSN, uniqueTable())
	for _, c := range []struct {
		name   string
		listen sqlstore.Listener
	}{{"silent", nil}, {"notifies", listenBy(d.dsn)}} {
		b.Run(c.name, func(b *testing.B) {
			s := d.newStoreWithConfig(b, sqlstore.Config{Listen: c.listen})
			b.SetParallelism(8)
			b.RunParallel(func(pb *testing.PB) {
				name := uniqueTable()
				for pb.Next() {
					release(b, s, acquire(b, s, name, "a", time.Hour))
				}
			})
		})
	}
}
