package raftstore

// FormatLevel counts the additions to log entries, snapshots and messages among members that an earlier build cannot
// read. A build reads all levels up to its own, and every build reads level 0. The numbers are part of the wire format.
type FormatLevel uint32

// The level that each feature requires. A feature is used only after Membership.RequireFormatLevel has allowed it.
const (
	LevelTogether FormatLevel = 1 // the Together command in the log, and AcquireAll among members
	LevelNotes    FormatLevel = 1 // notes after the state in a snapshot

	// LevelRecord marks members that relay calls to the registry, allow for a recorded TTL that decreases, and report
	// their load. A cluster never requires it, so older builds can always return.
	LevelRecord FormatLevel = 2

	NewestLevel FormatLevel = 2 // the level of this build
)
