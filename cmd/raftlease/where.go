package main

import (
	"database/sql"
	"fmt"
	"io"
	"strings"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/input"
	"github.com/raftlease/raftlease/kube"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// wantCluster says how to write a cluster. A node cannot know by itself whether there is
// one already.
const wantCluster = `founders:host:port,… (the addresses of all voters), kube:NAME (in Kubernetes), ` +
	`DATABASE#NAME (a cluster record in a database, such as postgres://app@db/app#orders) ` +
	`or alone (a single process); use the same value on all nodes`

// clusterAt returns the cluster that --cluster names, and what has to be closed after its
// last use. Errors do not show text, which may have a password.
func clusterAt(text string) (in raftlease.Cluster, record io.Closer, err error) {
	kind, value, _ := strings.Cut(text, ":")
	kind, value = strings.ToLower(strings.TrimSpace(kind)), input.Value(value)
	switch at, addrs := strings.LastIndexByte(text, '#'), input.Addresses(value); {
	case strings.EqualFold(text, "alone"):
		return raftlease.Alone(), io.NopCloser(nil), nil
	case kind == "founders" && len(addrs) > 0:
		return raftlease.Founders(addrs...), io.NopCloser(nil), nil
	case kind == "kube" && value != "":
		return kube.Cluster(value), io.NopCloser(nil), nil
	case at >= 0:
		return clusterIn(text[:at], text[at+1:])
	case strings.ContainsAny(text, "@="):
		text = "…"
	}
	var f lease.Faults
	f.Add("cluster", text, wantCluster)
	return in, nil, f.Err()
}

// clusterIn returns the cluster with this name whose record is in a database.
func clusterIn(url, name string) (in raftlease.Cluster, db *sql.DB, err error) {
	dialect, driver, dsn, err := database(url)
	if err == nil {
		db, err = sql.Open(driver, dsn)
	}
	if err != nil {
		return in, nil, usageError{fmt.Errorf("--cluster: %w", err)}
	}
	in = sqlstore.Cluster(db, dialect, name)
	if err := in.Registry().(cluster.Validator).Validate(); err != nil {
		db.Close()
		return in, nil, usageError{fmt.Errorf("--cluster: invalid name after the last #, want %w", err)}
	}
	return in, db, nil
}
