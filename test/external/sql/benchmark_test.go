package sqltest

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/sqlstore"
)

// The test databases do not sync to disk, so these benchmarks measure the statements and not the commits.
func BenchmarkStore_Renew(b *testing.B) {
	benchmarkEachDatabase(b, func(b *testing.B, s *sqlstore.Store, id int64) func() {
		g := acquire(b, s, fmt.Sprint("job ", id), "a", time.Hour)
		return func() {
			if _, err := s.Renew(bg, g, time.Hour); err != nil {
				b.Error(err)
			}
		}
	})
}

func BenchmarkStore_AcquireAndRelease(b *testing.B) {
	benchmarkEachDatabase(b, func(b *testing.B, s *sqlstore.Store, id int64) func() {
		name := fmt.Sprint("job ", id)
		return func() { release(b, s, acquire(b, s, name, "a", time.Hour)) }
	})
}

func BenchmarkStore_Refused(b *testing.B) {
	benchmarkEachDatabase(b, func(b *testing.B, s *sqlstore.Store, id int64) func() {
		name := fmt.Sprint("job ", id)
		acquire(b, s, name, "a", time.Hour)
		return func() {
			if _, err := s.Acquire(bg, name, "b", time.Hour); err == nil {
				b.Error("granted to another")
			}
		}
	})
}

// benchmarkEachDatabase calls prepare once per goroutine, with a unique id, and benchmarks the function that it returns.
func benchmarkEachDatabase(b *testing.B, prepare func(b *testing.B, s *sqlstore.Store, id int64) func()) {
	for _, open := range []func(t testing.TB) database{openSQLite, openPostgres, openMariaDB} {
		d := open(b)
		b.Run(d.dialect.String(), func(b *testing.B) {
			s := d.newStore(b)
			var ids atomic.Int64
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				do := prepare(b, s, ids.Add(1))
				for pb.Next() {
					do()
				}
			})
		})
	}
}
