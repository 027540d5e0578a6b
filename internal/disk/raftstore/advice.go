package raftstore

// A node cannot tell whether its directory has the last copy of the lease data. So no message advises deleting its files,
// and no message describes a repair of the whole cluster, whose steps are safe only together.

const (
	// RestoreProcedure names the manual's one procedure for repairing a cluster.
	RestoreProcedure = `"Restoring a cluster" in docs/operations/backup.md`

	// StartEmptyAdvice tells an operator how to make a node join a running cluster as a new server.
	StartEmptyAdvice = "start this node with an empty directory (move its files away, and do not delete them)"
)
