package jobs

import (
	"runtime/debug"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// onNewStack returns the result of f, which it calls on another goroutine. A stack never shrinks below four times what is in use. So
// without this, each of thousands of waiting jobs would keep most of the stack that its deepest call has needed.
func onNewStack[T any](f func() T) (result T) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		result = f()
	}()
	<-done
	return result
}

// shareTexts makes the recent results of r use one copy of each text that they have in common.
func shareTexts(r *jobrecord.Record) {
	for i := range r.Recent {
		for _, earlier := range r.Recent[:i] {
			o := &r.Recent[i]
			if o.Outcome == earlier.Outcome {
				o.Outcome = earlier.Outcome
			}
			if o.Replica == earlier.Replica {
				o.Replica = earlier.Replica
			}
			if o.Error == earlier.Error {
				o.Error = earlier.Error
			}
		}
	}
}

// unrecordedLimit returns how many ended runs may wait for the store behind the starts of others. Each keeps about 32 KiB, and
// together they get at most 64 MiB, or a thirty-second of GOMEMLIMIT.
func unrecordedLimit() int64 {
	return min(64<<20, debug.SetMemoryLimit(-1)/32) / (32 << 10) // a negative argument only reads the limit
}

// cleanupTime returns the time by which a call that ends a run waits for the store: behind the starts that are waiting, unless too many
// runs have ended meanwhile.
func (r *Runner) cleanupTime() time.Time {
	if r.unrecorded.Load() > r.maxUnrecorded {
		return urgent.Add(1)
	}
	return behindStarts()
}

// behindStarts returns a time that puts a call behind the starts that are waiting, and those whose turn is about to come.
func behindStarts() time.Time { return time.Now().Add(turnSpread) }
