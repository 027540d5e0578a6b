package lease

// OwnerNamer is implemented by stores that generate owner names.
//
// Deprecated: [Run] ignores it and generates a unique owner itself. To choose the readable part of
// the owner, set [Job.Owner].
type OwnerNamer interface {
	// JobOwner returns an owner name that no other call returns.
	JobOwner() string
}
