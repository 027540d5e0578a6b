package lease

import "context"

// EventKind is the type of an [Event].
type EventKind string

// The kinds of event that a [Watcher] reports. The end of a grant is reported only after it is
// committed, so a reported change is never undone.
const (
	// EventState reports one existing record, as part of a snapshot of the current state.
	// Watcher.Watch describes when a snapshot is sent.
	EventState EventKind = "state"
	// EventSynced marks the end of a snapshot. Its Record is empty.
	EventSynced EventKind = "synced"

	EventGranted  EventKind = "granted"  // an owner received a new grant
	EventExtended EventKind = "extended" // the store recorded an extension; most renewals cause no event
	EventReleased EventKind = "released" // the owner released its grant
	EventExpired  EventKind = "expired"  // a grant expired
	EventBroken   EventKind = "broken"   // an operator ended a grant
	EventData     EventKind = "data"     // the holder wrote or deleted the data
)

// Event is a change to a lease, as reported by a [Watcher]. For the events of a running job, see
// [HoldEvent].
type Event struct {
	Index  uint64 // the position in the store's sequence of changes; events can share an index
	Kind   EventKind
	Record Record // the lease after the change; for the end of a grant, the grant that ended
}

// Watcher is implemented by stores that can stream changes.
type Watcher interface {
	// Watch calls fn, in order, for each change with an index greater than after to a lease whose
	// name starts with prefix. It blocks until ctx ends, the store closes or fn returns an error,
	// and returns the corresponding error.
	//
	// fn runs on the caller's goroutine, so its panic continues in the caller. A slow fn delays only
	// this watch, and Watch does not return before fn does.
	//
	// If after is 0, Watch starts with a snapshot: an EventState for each record, followed by
	// EventSynced. The snapshot includes every change acknowledged before the call. Watch also
	// sends a snapshot whenever the store no longer has the changes that the caller needs.
	//
	// To resume a watch, pass the highest index whose events have all been processed. Several
	// events can share an index, so an index is known to be complete only when an event with a
	// higher one arrives.
	Watch(ctx context.Context, prefix string, after uint64, fn func(Event) error) error
}
