package raftlease

import (
	"errors"
	"fmt"
	"net"

	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/transport"
)

func init() { host.OpenNode = openOn }

// openOn is Open with a replaceable network, disk and clocks, so that a simulation runs the same code as production.
func openOn(cfg Config, on host.Host) (*Node, error) {
	if on.Network != transport.TCP() { // a simulated network has no untrusted peers
		cfg.Insecure = true
	} else if on.Lookup == nil {
		on.Lookup = net.DefaultResolver.LookupHost
	}
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open node: %w", err)
	}
	n, err := open(cfg, on)
	if errors.Is(err, ErrRemoved) { // the failed attempt has reset the data directory, so the node can join as a new member
		n, err = open(cfg, on)
	}
	return n, err
}
