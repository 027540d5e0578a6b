package sqltest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/sqlstore"
)

// BenchmarkRetention compares ten replicas beside a million old rows, with and without Config.Retention. Each replica renews about
// 100 times per second. An iteration runs both for ten seconds; use -benchtime 1x.
func BenchmarkRetention(b *testing.B) {
	const oldRows, phase = 1_000_000, 10 * time.Second
	for _, name := range []string{"sqlite", "postgres", "mariadb", "mysql"} {
		b.Run(name, func(b *testing.B) {
			d := databaseOpeners[name](b)
			d.newStore(b)
			d.insertOldRows(b, "order/", oldRows)
			var without, with []time.Duration
			var read int64
			for b.Loop() {
				without = append(without, d.timeRenewals(b, sqlstore.KeepAllRows, phase)...)
				d.exec(b, "DELETE FROM "+d.table+" WHERE name = 'raftlease pruning'") // or the stores would wait for the previous ones
				if name != "sqlite" {
					read -= d.rowsRead(b)
				}
				with = append(with, d.timeRenewals(b, time.Hour, phase)...)
				if name != "sqlite" {
					read += d.rowsRead(b)
				}
			}
			p99 := func(times []time.Duration) float64 {
				slices.Sort(times)
				return times[len(times)*99/100].Seconds() * 1000
			}
			deleted := float64(oldRows - d.countRows(b, "order/"))
			b.ReportMetric(p99(without), "p99-ms-without")
			b.ReportMetric(p99(with), "p99-ms-with")
			b.ReportMetric(deleted/phase.Seconds()/float64(b.N), "deleted/s")
			if name != "sqlite" {
				b.ReportMetric(float64(read)/deleted, "read/deleted")
			}
		})
	}
}

// timeRenewals runs ten replicas for a while, and returns the duration of each renewal.
func (d database) timeRenewals(b *testing.B, retention, length time.Duration) []time.Duration {
	times := make([][]time.Duration, 10)
	var replicas sync.WaitGroup
	end := time.Now().Add(length)
	for i := range times {
		pool := d.newPool(b)
		s := d.newStoreOnPool(b, pool, sqlstore.Config{Retention: retention})
		g := acquire(b, s, fmt.Sprint("job/", i), "a", time.Hour)
		replicas.Go(func() {
			defer pool.Close()
			defer s.Close()
			for ; time.Now().Before(end); time.Sleep(rand.N(20 * time.Millisecond)) {
				began := time.Now()
				if _, err := s.Renew(bg, g, time.Hour); err != nil {
					b.Error(err)
				}
				times[i] = append(times[i], time.Since(began))
			}
		})
	}
	replicas.Wait()
	return slices.Concat(times...)
}

// BenchmarkListings shows that the repeated reads of a service cost the same beside a million other rows.
func BenchmarkListings(b *testing.B) {
	for _, name := range []string{"sqlite", "postgres", "mariadb", "mysql"} {
		b.Run(name, func(b *testing.B) {
			d := databaseOpeners[name](b)
			lists := listings(d.newStore(b))
			for _, others := range []int{0, 1_000_000} {
				d.insertOldRows(b, "order/", others)
				for _, user := range slices.Sorted(maps.Keys(lists)) {
					b.Run(fmt.Sprint(user, "/", others), func(b *testing.B) {
						for b.Loop() {
							must(b, lists[user]())
						}
					})
				}
			}
		})
	}
}
