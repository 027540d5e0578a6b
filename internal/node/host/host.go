// Package host defines the network, disk and clocks of a node, so that a simulation can replace them
// under the same code that runs on a real machine.
package host

import (
	"context"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/transport"
)

// Host is the environment of a node. The first four fields are required.
type Host struct {
	Network transport.Network
	Disk    raftstore.Disk
	Holder  clock.Holder  // times the grants that this node holds
	Granter clock.Granter // times the grants that this node issues as the leader

	// Date returns the time of day, from which a new cluster derives its first token. Nil means time.Now.
	Date func() time.Time

	// Lookup resolves a host name. If it is nil, names are resolved only when Network is the machine's real network.
	Lookup func(ctx context.Context, host string) ([]string, error)

	// SnapshotEvery, if not 0, is the number of log entries between two extra snapshots. The store still triggers its
	// own snapshots.
	SnapshotEvery uint64

	// Yield returns after the other runnable goroutines have had a turn, to measure the scheduling delay. Nil means
	// runtime.Gosched.
	Yield func()

	// Applied is called after each log entry with the hash of the resulting state. before is the index of the previous
	// entry. Applied may be nil.
	Applied func(cluster string, before, index, term uint64, state [32]byte)

	// Behind makes the node act as a build that is this many format levels older.
	Behind raftstore.FormatLevel
}

// Machine returns the Host of the real machine, with the data directory dir.
func Machine(dir string) Host {
	return Host{
		Network: transport.TCP(),
		Disk:    raftstore.Directory(strings.Clone(dir)),
		Holder:  clock.System(),
		Granter: clock.Monotonic(),
	}
}

// OpenNode is the root package's function that opens a node on a Host. It is kept here so that it stays out of the public
// API, and has no type because this package cannot import the root package. Call it through package hosted.
var OpenNode any
