// Package wire converts between the types of package lease and their protobuf messages. It has no
// state. errors.go converts errors, and record.go converts lease records, waiters, history and events.
//
// An error of package lease keeps its kind and its fields across a round trip. An unrecognized error
// or error code becomes lease.ErrUnknownOutcome, never a refusal.
package wire
