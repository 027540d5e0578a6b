package state

import "time"

// Kind names a command. Its number is part of the log format and never changes
// its meaning.
type Kind uint8

// The kinds of command, each with the Command fields that it uses. The methods in apply.go describe their effects.
// Names such as WaitedText are accessors in operands.go.
const (
	KindAcquire  Kind = 1 + iota // Name, Owner, TTL; WaitedText (in Data) is only for the history
	KindRenew                    // Name, Owner, Token, TTL
	KindRelease                  // Name, Owner, Token; HandoverTarget (in Data) and Outcome (in Order) are only for the history
	KindExpire                   // ExpireTargets
	KindPut                      // Name, Token, Order, Data
	KindBreak                    // Name; Token, or 0 for any live grant
	KindEpoch                    // MinNextToken (in Token); the result has the term of the log entry
	KindTogether                 // GroupSize (in Token): that many following commands of the entry are applied atomically
	kindEnd
)

// ExpireTarget names a grant that the granter wants to expire. The grant ends only if its revision is unchanged.
type ExpireTarget struct {
	Name     string
	Token    uint64
	Revision uint64 // log index of the grant or of its last recorded renewal
}

// Command is one change of the state. Only the fields listed at its Kind are meaningful.
type Command struct {
	Kind          Kind
	Name          string
	Owner         string
	Token         uint64
	TTL           time.Duration // whole milliseconds
	Data          []byte
	Order         Order
	ExpireTargets []ExpireTarget
}

// Entry is the content of one log entry.
type Entry struct {
	// Term is the raft term in which the commands were decided. If the log entry has any other term, all commands
	// except Epoch are Stale. So if a leader is deposed before it appends its decisions, they never take effect.
	Term     uint64
	Commands []Command
}

// Order is the sequence number of a data write within one process. It is needed because an attempt that the process
// abandoned may arrive after the process's later writes. The zero value means that the write is unordered.
type Order struct {
	Writer uint64 // random ID of the process
	Number uint64 // increases with each write
}

// before reports whether last is a later write of the same writer.
func (o Order) before(last Order) bool { return o.Writer == last.Writer && o.Number < last.Number }

// Code is the outcome of a command.
type Code uint8

// The result codes. Every command gets one of them; no code stands for a failure of the state machine itself.
const (
	OK       Code = 1 + iota // Lease is the record after the command, or the grant that the command ended
	Held                     // acquire refused; Lease is the live grant
	NotLive                  // the named grant is not live: no effect; Lease is the live grant, if any
	Stale                    // decided in another term: no effect
	Rejected                 // no effect: a field violates the limits, or the tokens are exhausted; see Faults
)

// Result is the outcome of one command.
type Result struct {
	Code   Code
	Lease  Lease   // see Code; zero when there is none
	New    bool    // for Acquire: the grant is new, with a new token, and not a renewal
	Term   uint64  // for Epoch: the term of the log entry
	Ended  []Lease // for Expire, Release and Break: the grants that ended, sorted by name
	Faults Faults  // the reasons for Rejected
}

// Lease is the record of one name.
type Lease struct {
	Name      string
	Owner     string        // "" when free (the record then only keeps Data)
	Token     uint64        // token of the live grant; 0 when free
	TTL       time.Duration // the longest TTL granted or recorded since the grant began
	Revision  uint64        // log index of the grant or its last recorded renewal; when free, index of the entry that ended it
	LastWrite Order         // sequence number of the live grant's last put
	Data      []byte        // outlives the grant
	DataToken uint64        // the token that wrote Data
}
