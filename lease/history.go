package lease

import "time"

// Holding is an entry in a cluster's history: one grant, with its start and end. The History
// methods of raftlease.Node and client.Client return it.
//
// Since and Until are informational. They come from the clock of whichever node was the leader at
// the time, so with clock skew a grant can appear to end before it starts or to overlap another.
// Only the tokens give a reliable order.
type Holding struct {
	Name   string
	Owner  string
	Token  uint64
	TTL    time.Duration
	Since  time.Time     // when the grant started; zero if no longer known
	Until  time.Time     // when the grant ended; zero while it is live
	End    string        // "released", "handed over", "expired" or "broken"; empty while it is live
	Waited time.Duration // the time the owner spent in the wait queue; 0 if the lease was free

	// Outcome is the result that the holder reported when it released the lease. It is empty if the
	// grant is live, expired or was broken, or if the holder reported none, as with Lock. It is also
	// empty if the holder or a member runs a version of raftlease that does not support outcomes.
	Outcome Outcome
}
