// Package boltstore keeps a node's Raft log and vote in github.com/hashicorp/raft-boltdb, the log
// store of Consul and Nomad, instead of the journal, which is raftlease's built-in log store.
// To select it, set [raftlease.Config.LogStore] to the result of [New].
//
// Each member chooses its own log store. When a node starts on a data directory that uses the other log
// store, it converts the directory.
//
// Both log stores keep a checksum with each entry. An append takes two disk flushes with raft-boltdb,
// and one with the journal. If a recent write is damaged, the journal reads its second copy of that
// write. raft-boltdb has no such copy, so the node either rejoins its cluster or refuses to start.
//
// Only programs that import this package compile raft-boltdb. They must keep it at v2.3.0. Version
// v2.3.1 imports a package of go-metrics that no longer exists in the version of go-metrics that
// hashicorp/raft v1.8.0 requires.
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
