package bench

import (
	"testing"

	"github.com/raftlease/raftlease/lease"
)

// BenchmarkLockAndUnlock takes a lock per key. Its difference from BenchmarkAcquireAndRelease is what package lease adds
// to the two calls: an owner, timeouts, a context and a renewer.
func BenchmarkLockAndUnlock(b *testing.B) { runWithWorkerCounts(b, lockAndUnlock) }

func lockAndUnlock(tb testing.TB, s lease.Store, held lease.Grant) {
	h, err := lease.Lock(tb.Context(), s, lease.Job{Name: held.Name + "/brief"})
	if err == nil {
		err = h.Unlock()
	}
	if err != nil {
		tb.Error(err)
	}
}
