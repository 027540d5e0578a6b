package state

import "time"

// Kind names a command. Its number is part of the log format and never changes
// its meaning.
type Kind uint8

// The commands, with the fields that each needs. What each does is said at the
// method of Machine that has its name.
const (
	KindAcquire  Kind = 1 + iota // Name, Owner, TTL; Data, how long the owner has waited, is for people and changes nothing
	KindRenew                    // Name, Owner, Token, TTL
	KindRelease                  // Name, Owner, Token; Data (the target of a handover) and Order (see WithOutcome) are only for the history
	KindExpire                   // Ends
	KindPut                      // Name, Token, Order, Data
	KindBreak                    // Name; Token, 0 for whichever is live
	KindEpoch                    // Token, the least that the next grant may take; its result is the term of the log entry
	KindTogether                 // Token: so many of the commands behind it, in the same entry, are carried out all or none
	kindEnd
)

// End names one grant that a granter wants to end: it takes effect only while
// the grant's revision is still the same.
type End struct {
	Name     string
	Token    uint64
	Revision uint64 // log index of the grant's last grant or recorded refresh
}

// Command is one change of the state. Only the fields named at its Kind count.
type Command struct {
	Kind  Kind
	Name  string
	Owner string
	Token uint64
	TTL   time.Duration // whole milliseconds
	Data  []byte
	Order Order
	Ends  []End
}

// Entry is what one log entry carries.
type Entry struct {
	// Term is the raft term in which the commands were decided. In an entry of
	// any other term all of them but Epoch are Stale: what a leader decided that
	// was deposed before it could append it never happens.
	Term     uint64
	Commands []Command
}

// Order numbers what one process writes with its grants. An attempt that it gave up
// may arrive behind its later writes. The zero Order is none.
type Order struct {
	Writer uint64 // random
	Number uint64 // rises
}

// before reports whether the writer of o has written later since.
func (o Order) before(last Order) bool { return o.Writer == last.Writer && o.Number < last.Number }

// Code is the outcome of a command.
type Code uint8

// Outcomes. Every command has one; none is an error of the machine.
const (
	OK       Code = 1 + iota // done; Lease is the state after it (for an ending: the grant that ended)
	Held                     // acquire refused; Lease is the live grant
	NotLive                  // the named grant is not live: no effect; Lease is the live grant, if any
	Stale                    // decided in another term: no effect
	Rejected                 // the command's fields break the limits, or the tokens are used up: no effect; Faults says which
)

// Result is the outcome of one command, by position in its entry.
type Result struct {
	Code   Code
	Lease  Lease   // see Code; zero when there is none
	New    bool    // acquire: a new grant (a new token), not an extension
	Term   uint64  // epoch: term of the log entry
	Ended  []Lease // expire, release, break: the grants that ended, in byte order of name
	Faults Faults  // Rejected
}

// Lease is the record of one name.
type Lease struct {
	Name      string
	Owner     string        // "" when free (the record then only keeps Data)
	Token     uint64        // of the live grant; 0 when free
	TTL       time.Duration // the longest that was granted or recorded since the grant began
	Revision  uint64        // log index of the last grant or recorded refresh; when free, of the end
	Written   Order         // of the last put of the live grant
	Data      []byte        // outlives the grant
	DataToken uint64        // the token that wrote Data
}
