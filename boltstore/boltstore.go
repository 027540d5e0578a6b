// Package boltstore keeps a node's Raft log and vote in github.com/hashicorp/raft-boltdb, the log
// store of Consul and Nomad, instead of the journal, which is raftlease's built-in log store.
// To select it, set [raftlease.Config.LogStore] to the result of [New], or pass --log-store boltdb to
// "raftlease node".
//
// # Choosing a log store
//
// An append takes two disk flushes with raft-boltdb, and one with the journal. Grants, releases and Put
// wait for an append, so they are slower with raft-boltdb. A renewal that does not raise the TTL appends
// nothing, so it is not affected.
//
// Both log stores keep a checksum with each entry and with the vote. If a recent write is damaged, the
// journal reads its second copy of that write. raft-boltdb has no such copy, so the node either rejoins
// its cluster or refuses to start.
//
// Tools for raft-boltdb can read the file raft-boltdb.db in the data directory. The field Extensions of
// each entry begins with a 4-byte checksum.
//
// # Changing the log store
//
// Each member chooses its own log store. When a node starts on a data directory that uses the other log
// store, it converts the directory, in either direction. The conversion is atomic, but needs disk space
// for a second copy of the log.
//
// Change the setting and restart the node on one host at a time. Before you go on to the next host, check
// that the directory has the file raft-boltdb.db, and that "raftlease cluster health" succeeds.
//
// To go back to the journal, remove the setting and restart the nodes one at a time. A program does not
// need to import this package for that conversion.
//
// # The version of raft-boltdb
//
// Only programs that import this package compile raft-boltdb. They must keep it at v2.3.0. Version
// v2.3.1 imports a package of go-metrics that no longer exists in the version of go-metrics that
// hashicorp/raft v1.8.0 requires.
//
// If "go get -u" has upgraded it, go back with "go get github.com/hashicorp/raft-boltdb/v2@v2.3.0". To keep
// later upgrades from choosing v2.3.1, run "go mod edit -exclude github.com/hashicorp/raft-boltdb/v2@v2.3.1".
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
