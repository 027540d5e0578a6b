package nodetest

import (
	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/node/testhook"
)

// Parts returns the components of n.
func Parts(n *raftlease.Node) testhook.Parts { return testhook.Of(n) }

// Config returns the configuration that n keeps, with its defaults.
func Config(n *raftlease.Node) raftlease.Config { return Parts(n).Config.(raftlease.Config) }
