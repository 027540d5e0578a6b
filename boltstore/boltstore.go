// Package boltstore keeps a node's Raft log and vote in github.com/hashicorp/raft-boltdb, the log
// store of Consul and Nomad, instead of the journal, which is raftlease's built-in log store.
// To select it, set [raftlease.Config.LogStore] to the result of [New].
//
// Each member chooses its own log store, and a data directory is converted at start in either
// direction. Entries keep their checksums. An append takes two disk flushes where the journal takes
// one, and a damaged file is refused where the journal would read its second copy.
//
// Only programs that import this package compile raft-boltdb. They must keep it at v2.3.0: v2.3.1
// imports a package that the go-metrics version required by hashicorp/raft v1.8.0 no longer has.
package boltstore

import (
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// New returns the value for [raftlease.Config.LogStore] that selects raft-boltdb. It opens no file;
// [raftlease.Open] does.
func New() raftlease.LogStore { return raftstore.Bolt(open) }

func open(path string) (raftstore.BoltStore, error) {
	// The free list is stored on disk, although every commit must then write it. raft-boltdb has no checksum over the
	// whole file, so the next start needs the free list to detect a reference to an outdated page.
	s, err := raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		BoltOptions:             &bbolt.Options{Timeout: time.Second, FreelistType: bbolt.FreelistMapType},
		MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}
