package envconfig_test

import (
	"context"
	"database/sql"
	"log"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/envconfig"
	"github.com/raftlease/raftlease/sqlstore"
)

// The same binary runs with RAFTLEASE_CLUSTER=alone on a laptop, and with RAFTLEASE_CLUSTER=kube:orders,
// RAFTLEASE_LISTEN=:7400 and RAFTLEASE_SECRET in Kubernetes.
func ExampleLoad() {
	cfg, err := envconfig.Load(raftlease.Config{Dir: "/var/lib/raftlease"})
	if err != nil {
		log.Fatal(err)
	}
	node, err := raftlease.Open(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
}

// This service supports RAFTLEASE_CLUSTER=postgres://app@db/app#orders, and follows a rotation of the
// secret in RAFTLEASE_SECRET_FILE.
func ExampleLoader() {
	loader := envconfig.Loader{Database: func(url, name string) (raftlease.Cluster, error) {
		db, err := sql.Open("pgx", url) // the service imports the driver
		if err != nil {
			return raftlease.Cluster{}, err
		}
		return sqlstore.Cluster(db, sqlstore.Postgres, name), nil
	}}
	cfg, err := loader.Load(raftlease.Config{})
	if err != nil {
		log.Fatal(err)
	}
	node, err := raftlease.Open(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go loader.WatchSecret(ctx, node.SetSecret)
}
