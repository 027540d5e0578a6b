//go:build !sql

package main

import (
	"context"
	"net/http"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/envconfig"
	"github.com/raftlease/raftlease/lease"
)

var defaults = raftlease.Config{Dir: "data"}

// openStore opens a Raft node with the address, cluster and secret from the environment. The
// handler answers the startup and liveness probes.
func openStore(context.Context) (lease.CommonStore, http.Handler, error) {
	config, err := envconfig.Load(defaults)
	if err != nil {
		return nil, nil, err
	}
	node, err := raftlease.Open(config)
	if err != nil {
		return nil, nil, err
	}
	return node, http.StripPrefix("/leases", node.Handler()), nil
}

// connectStore connects a one-off command to the cluster of the running replicas.
func connectStore(context.Context) (lease.CommonStore, error) {
	config, err := envconfig.LoadClient(defaults)
	if err != nil {
		return nil, err
	}
	return client.Open(config)
}
