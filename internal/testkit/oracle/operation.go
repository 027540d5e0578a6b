package oracle

import (
	"fmt"
	"math"
	"time"
)

// Kind is the type of an operation.
type Kind string

// The kinds of operations.
const (
	Acquire Kind = "acquire"
	Wait    Kind = "wait for" // a blocking acquire; the store releases a grant whose response is not delivered
	Renew   Kind = "renew"
	Release Kind = "release"
	Get     Kind = "get"
	Put     Kind = "put"
	Erase   Kind = "erase" // the loss of all disks: the data is gone, but a grant still lasts until its deadline
)

// Result is the outcome of an operation as its caller saw it.
type Result string

// The results.
const (
	Succeeded   Result = "done"
	Refused     Result = "refused" // the name is held, or the grant is lost
	NotExecuted Result = "not done"
	Unknown     Result = "unknown" // includes calls without a response, and calls whose caller died
)

// Never is the return time of an operation without a response. Such an operation may take effect at any time after its
// call.
const Never = time.Duration(math.MaxInt64)

// Operation is one call to a store, for one name.
type Operation struct {
	Name         string
	Kind         Kind
	Caller       int // identifies the caller; calls of one caller do not overlap
	Call, Return time.Duration

	Owner    string        // the caller; for Get, the holder that was read, or "" if the name was free
	Token    uint64        // the grant's token; for an acquire, the token that was granted
	ValidFor time.Duration // how long after Call the caller may rely on the grant
	Data     string        // for Put, a unique value; for Get, the value that was read

	Result      Result
	HolderOwner string // for a refused acquire, the current holder
	HolderToken uint64
}

// String implements fmt.Stringer. It includes every field that CheckHistory uses, so that a trace can be checked
// again.
func (o Operation) String() string {
	s := fmt.Sprintf("%v-%v %s %s %q token %d: %s", o.Call, o.Return, o.Owner, o.Kind, o.Name, o.Token, o.Result)
	if o.HolderOwner != "" {
		s += fmt.Sprintf(", held by %s with token %d", o.HolderOwner, o.HolderToken)
	}
	if o.ValidFor != 0 {
		s += fmt.Sprintf(", lasts %v", o.ValidFor)
	}
	if o.Data != "" {
		s += fmt.Sprintf(", data %q", o.Data)
	}
	return s
}
