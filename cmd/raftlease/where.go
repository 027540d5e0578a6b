package main

import (
	"database/sql"
	"fmt"
	"io"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/nodeconfig"
	"github.com/raftlease/raftlease/sqlstore"
)

// clusterAt returns the cluster that --cluster names, and what has to be closed after its
// last use. Errors do not show text, which may have a password.
func clusterAt(text string) (in raftlease.Cluster, record io.Closer, err error) {
	record = io.NopCloser(nil)
	in, err = nodeconfig.ParseCluster(text, func(url, name string) (raftlease.Cluster, error) {
		recorded, db, err := clusterIn(url, name)
		if err == nil {
			record = db
		}
		return recorded, err
	})
	return in, record, err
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
