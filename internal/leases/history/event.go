package history

import "time"

// Kind is the type of an event.
type Kind string

// The kinds of event. The comment of each kind lists the Event fields that it sets in addition to Kind and At.
const (
	Granted    Kind = "granted"     // Index, Name, Owner, Token, TTL, Waited
	Released   Kind = "released"    // like Granted, plus Held; the next three kinds set the same fields
	HandedOver Kind = "handed over" // released in favor of a chosen waiter
	Expired    Kind = "expired"
	Broken     Kind = "broken"

	LeaderChanged Kind = "leader" // Node (empty if there is no leader), PreviousLeader, Term, LeaderlessFor
	MemberLost    Kind = "lost"   // Node: the member does not respond
	MemberBack    Kind = "back"   // Node: the member responds again

	// Only the leader observes the following events. A node polls the leader for them while a status page is open.
	WaitersChanged  Kind = "waits"  // Name, Waiters, WaiterCount
	HandoverChanged Kind = "wanted" // Name, Owner (the handover target, or empty if there no longer is one)
	HolderSilent    Kind = "silent" // Name, TTL (the remaining time): the holder has stopped renewing
	HolderResumed   Kind = "heard"  // Name: the holder renews again
)

// Event is one change that this node observed.
type Event struct {
	Number uint64    // increases by one with each event
	At     time.Time // by the leader's clock for a change of a lease, otherwise by this node's
	Kind   Kind

	Index  uint64 // index of the log entry; several events may share one
	Name   string // name of the lease
	Owner  string
	Token  uint64
	TTL    time.Duration
	Held   time.Duration // duration of the grant; 0 if this node does not know its start
	Waited time.Duration // time that Owner spent in the wait queue

	Waiters     []string // the first waiting owners, in queue order
	WaiterCount int      // the number of all waiting owners

	Outcome string // for Released and HandedOver: succeeded, failed, interrupted or empty

	Node           string
	Server         string // the server ID of Node, because members can share a node ID
	PreviousLeader string
	PreviousServer string // the server ID of PreviousLeader
	Term           uint64
	LeaderlessFor  time.Duration
}

// isNotable reports whether e is retained longer than routine events.
func (e Event) isNotable() bool {
	switch e.Kind {
	case HandedOver, Expired, Broken, LeaderChanged, MemberLost, MemberBack:
		return true
	}
	return e.Outcome == "failed" || e.Outcome == "interrupted"
}
