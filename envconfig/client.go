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
	"github.com/raftlease/raftlease/internal/network/secure"
	"github.com/raftlease/raftlease/internal/nodeconfig"
	"github.com/raftlease/raftlease/lease"
)

// LoadClient returns the configuration of a client for the cluster of the node that [Load] configures with the same
// defaults. Use it in a service's one-off commands, which cannot open a node beside the running one. The client has the
// node's credentials, limits and logger, and the first of these addresses:
//
//  1. The founders, if the cluster has any.
//  2. The node's own Listen address, if the node is alone and listens on loopback.
//  3. Those in RAFTLEASE_ADDR.
//  4. The node's own Listen address, or its port on loopback if it listens on all addresses.
//
// RAFTLEASE_ADDR is thus ignored in the first two cases. If the cluster has no founders, and the
// command does not share the network of a replica's host or container, you must set RAFTLEASE_ADDR.
//
// LoadClient fails if neither RAFTLEASE_CLUSTER nor defaults names a cluster. If defaults names a
// cluster, such as [raftlease.Alone], LoadClient uses that cluster whenever RAFTLEASE_CLUSTER is unset,
// even if that is only because sudo or cron has dropped the variable. LoadClient does not use the
// network or the data directory.
//
// The result is validated, and ready for [client.Open]. Errors are like those of Load. In particular,
// LoadClient rejects RAFTLEASE_STORE and RAFTLEASE_ADDR in the same cases as Load does.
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
	if err = errors.Join(err, l.setCluster(own, node.Cluster), l.setCredentials(own, &credentials), l.checkNoOtherStore(node.Cluster == "" && own.Cluster.Alone())); err != nil {
		return client.Config{}, loadError{err}
	}
	if c := own.Cluster; node.Cluster == "" && len(c.Founders()) == 0 && !c.Alone() && c.Registry() == nil {
		var f lease.Faults // whatever listens at the default address would grant the leases a second time
		f.Add("RAFTLEASE_CLUSTER", "", "the value that the service's replicas have")
		return client.Config{}, loadError{f.Err()}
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
// The node ignores RAFTLEASE_ADDR, which may therefore name another cluster. So it applies only if nothing else tells where the node is.
func (l Loader) chooseAddresses(node *raftlease.Config) (addrs []string, variable string) {
	if founders := node.Cluster.Founders(); len(founders) > 0 {
		return slices.Clone(founders), "RAFTLEASE_CLUSTER"
	}
	addr := cmp.Or(node.Listen, nodeconfig.DefaultListen)
	isOnThisHost := node.Cluster.Alone() && secure.Loopback(addr)
	if text, ok := nodeconfig.Lookup(l.lookupEnv, "RAFTLEASE_ADDR"); ok && !isOnThisHost {
		return input.Addresses(text), "RAFTLEASE_ADDR"
	}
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
