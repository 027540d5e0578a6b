package raftshim

import (
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// Bootstrap writes founders as the first configuration. It does nothing if founders is empty, or if the store already
// has a log or a snapshot. All founders must write the same configuration. Unlike raft.BootstrapCluster, Bootstrap can
// be repeated after a crash.
func Bootstrap(conf *raft.Config, disk *raftstore.Store, trans raft.Transport, founders raft.Configuration) error {
	last, err := disk.Logs.LastIndex()
	if err != nil || len(founders.Servers) == 0 || last > 0 {
		return err
	}
	snaps, err := disk.Snapshots.List()
	if err != nil || len(snaps) > 0 {
		return err
	}
	// A crash in the middle of a bootstrap leaves a term without a log, which raft takes for existing state. Resetting
	// the term is safe: raft has never run on this store, so it has not voted.
	if has, err := disk.HasState(); err != nil {
		return err
	} else if has {
		if err := disk.Stable.SetUint64([]byte("CurrentTerm"), 0); err != nil {
			return err
		}
	}
	return raft.BootstrapCluster(conf, disk.Logs, disk.Stable, disk.Snapshots, trans, founders)
}
