package membership

import (
	"math"
	"time"
)

// maxCatchUpDelay is how much older than a round of probes its catchUpTarget may be. It covers the round trip and the
// write of a voter that is 300 ms away.
const maxCatchUpDelay = time.Second

// catchUpTarget is the commit index that a member must nearly have reached to count as caught up in the present round
// of probes.
//
// Under steady load, even a member that keeps up is always one append behind the leader, and the leader commits more
// while the probe travels. So the target is the leader's commit index from before the probes, or from before those of
// the previous round if that was recent. While a standby lags, one round follows the other closely enough.
type catchUpTarget struct {
	index uint64

	committed uint64 // the commit index when the latest round began
	began     time.Time
}

// beginRound sets the target before the probes are sent. serves must be read before committed.
func (c *catchUpTarget) beginRound(serves bool, committed uint64) {
	if !serves {
		// A server that has restarted knows no commit yet, and may win an election during the round. With its commit index
		// as the target, an empty standby would count as caught up.
		committed = math.MaxUint64
	}
	c.index = committed
	if time.Since(c.began) <= maxCatchUpDelay {
		c.index = min(committed, c.committed)
	}
	c.committed, c.began = committed, time.Now()
}
