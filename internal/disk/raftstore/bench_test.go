package raftstore

import (
	"fmt"
	"testing"
)

// BenchmarkLog_Append measures a durable append of n entries, which every member performs for each commit. It also
// deletes old entries periodically, as raft does after a snapshot.
func BenchmarkLog_Append(b *testing.B) {
	for _, n := range []uint64{1, 16, 256} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s := mustOpen(b, Directory(b.TempDir()), Options{})
			next := uint64(1)
			for b.Loop() {
				batch := entries(next, next+n-1)
				for _, e := range batch {
					e.Data = make([]byte, 100)
				}
				must(b, s.Logs.StoreLogs(batch))
				next += n
				if next%(16<<10) < n && next > 64<<10 {
					must(b, s.Logs.DeleteRange(1, next-(32<<10)))
				}
			}
		})
	}
}
