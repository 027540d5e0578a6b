package demo

import "time"

// childConfig is the first JSON document on a child's stdin.
type childConfig struct {
	ID    string
	Dir   string            // the node's data directory
	Peers map[string]string // the addresses of all nodes, by ID
	Table string            // a SQLite file; if set, the child uses it as the store and opens no node
}

// childCommand is a command from the director. Commands follow the childConfig on a child's stdin, as JSON documents.
// The child exits when stdin ends.
type childCommand struct {
	Do    string
	Token uint64 // for commandStaleWrite
}

const (
	commandStaleWrite = "late" // write with Token, without checking the grant
	commandPartition  = "cut"  // block all network traffic in both directions
	commandHeal       = "heal" // undo commandPartition
)

// report is a message from a child to the director, sent as JSON on the child's stdout. Its times come from the shared
// clock (see now).
type report struct {
	Kind string
	At   time.Duration
	Why  string

	State     string // this and the next three fields are for reportState
	Leader    string
	Term      uint64
	NextToken uint64

	Addr string // for reportPage

	Token uint64        // the token of the worker's grant
	Until time.Duration // the holder's deadline
	Left  time.Duration // for reportJeopardy: the time until the deadline
	Late  bool          // for reportWrite: the worker did not check its grant
}

const (
	reportPage     = "page"     // the node's status page is listening
	reportState    = "state"    // the node's state changed
	reportHeld     = "held"     // the worker was granted the lease
	reportRenewed  = "renewed"  // the worker renewed the lease, and has a new deadline
	reportJeopardy = "jeopardy" // a renewal failed
	reportEnded    = "ended"    // the worker stopped
	reportWrite    = "write"    // the worker writes to the resource
	reportRefused  = "refused"  // the node refuses its data directory, and is about to exit
	reportExited   = "exited"   // the child exited; the director generates this report
)
