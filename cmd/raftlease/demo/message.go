package demo

import "time"

// part is what one child does: the first JSON document on its stdin.
type part struct {
	ID    string
	Dir   string            // of a node's data
	Peers map[string]string // of a node
	Table string            // the file of a SQL table, which is then the store; no node is opened
}

// order is what the demo tells a child after that. When stdin ends, the child does.
type order struct {
	Do    string
	Token uint64 // orderLate
}

const (
	orderLate = "late" // write under Token without a look at the grant
	orderCut  = "cut"  // let no byte over the network, either way
	orderHeal = "heal" // undo orderCut
)

// report is what a child says: a JSON document on its stdout. Times are readings of
// now.
type report struct {
	Kind string
	At   time.Duration
	Why  string

	State     string // reportState, as are the next three
	Leader    string
	Term      uint64
	NextToken uint64

	Addr string // reportPage

	Token uint64        // of the worker's grant
	Until time.Duration // how long the holder may act
	Left  time.Duration // reportJeopardy
	Late  bool          // reportWrite: without a look at the grant
}

const (
	reportPage     = "page"     // the status page of the node is open
	reportState    = "state"    // of the node, when it changed
	reportHeld     = "held"     // the worker was granted the lease
	reportRenewed  = "renewed"  // its deadline moved
	reportJeopardy = "jeopardy" // a renewal did not work
	reportEnded    = "ended"    // the worker stopped
	reportWrite    = "write"    // the worker writes to the resource
	reportExited   = "exited"   // made by the demo itself
)
