package envconfig

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/base/input"
	"github.com/raftlease/raftlease/internal/nodeconfig"
	"github.com/raftlease/raftlease/lease"
)

// LoadClient returns the configuration of a client for the cluster of the node that [Load] configures with the same
// defaults. Use it in a service's one-off commands, which cannot open a node beside the running one. The client has the
// node's credentials, limits and logger, and the first of these addresses:
//
//  1. The founders, if the cluster has any.
//  2. Those in RAFTLEASE_ADDR.
//  3. The node's own Listen address, or its port on loopback if it listens on all addresses.
//
// So a cluster without founders needs RAFTLEASE_ADDR if the command runs on another host or in another container
// network than a replica. LoadClient does not use the network or the data directory.
//
// The result is validated, and ready for [client.Open]. Errors are like those of Load.
func LoadClient(defaults raftlease.Config) (client.Config, error) {
	return Loader{}.LoadClient(defaults)
}

// LoadClient is like the function [LoadClient]. Of the Loader's fields, it uses only LookupEnv.
func (l Loader) LoadClient(defaults raftlease.Config) (client.Config, error) {
	// A client reads no cluster record, so it needs no database.
	l.Database = func(string, string) (raftlease.Cluster, error) { return raftlease.Cluster{}, nil }
	node := nodeconfig.Node{Config: defaults}
	credentials := nodeconfig.Credentials{Insecure: defaults.Insecure}
	settings := slices.Concat(node.Settings(), credentials.Settings())
	err := l.readSettings(settings)
	own := &node.Config
	if err = errors.Join(err, l.setCluster(own, node.Cluster), l.setCredentials(own, &credentials), l.checkNoOtherStore(false)); err != nil {
		return client.Config{}, loadError{err}
	}
	addrs, variable := l.chooseAddresses(own)
	cfg := client.Config{Addrs: addrs, Secret: own.Secret, TLS: own.TLS, Insecure: own.Insecure, Limits: own.Limits, Logger: own.Logger}
	if err := cfg.Validate(); err != nil {
		err = nameAddresses(err, variable, addrs)
		return client.Config{}, loadError{replaceFieldsWithVariables(err, settings, credentials.SecretFile != "")}
	}
	return cfg, nil
}

// chooseAddresses returns the addresses at which a client finds the cluster of a node, and the variable that sets them.
// The founders go before RAFTLEASE_ADDR, which the node ignores and which may therefore name another cluster.
func (l Loader) chooseAddresses(node *raftlease.Config) (addrs []string, variable string) {
	if founders := node.Cluster.Founders(); len(founders) > 0 {
		return slices.Clone(founders), "RAFTLEASE_CLUSTER"
	}
	if text, ok := nodeconfig.Lookup(l.lookupEnv, "RAFTLEASE_ADDR"); ok {
		return input.Addresses(text), "RAFTLEASE_ADDR"
	}
	addr := cmp.Or(node.Listen, nodeconfig.DefaultListen)
	if host, port, err := net.SplitHostPort(addr); err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		addr = net.JoinHostPort("127.0.0.1", port)
	}
	return []string{addr}, "RAFTLEASE_LISTEN"
}

// nameAddresses replaces Addrs and its elements in an error of client.Config.Validate by the variable that sets them.
// It hides all addresses if they look like a database's URL or DSN, which may have a password.
func nameAddresses(err error, variable string, addrs []string) error {
	hideValues := strings.ContainsAny(strings.Join(addrs, ","), "@=")
	invalid, ok := errors.AsType[*lease.InvalidError](err)
	if !ok {
		return err
	}
	for i, f := range invalid.Faults {
		if !strings.HasPrefix(f.Field, "Addrs") {
			continue
		}
		invalid.Faults[i].Field = variable
		if hideValues {
			invalid.Faults[i].Value = `"…"`
		}
	}
	return invalid
}
