// Package hosted opens a node on a replaced network, disk or clock. The simulation and the demo use it, so that they run the
// same code as production.
package hosted

import (
	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/node/host"
)

// Open is [raftlease.Open] on the given host instead of the real machine.
func Open(cfg raftlease.Config, on host.Host) (*raftlease.Node, error) {
	return host.OpenNode.(func(raftlease.Config, host.Host) (*raftlease.Node, error))(cfg, on)
}
