package waiting

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/cluster/internal/scenario"
)

// testbed is the store of each replica.
type testbed struct {
	stores   []lease.Store
	database *database // nil on Raft
	opened   []io.Closer
}

// open starts the store of s. The caller must call close, even after an error.
func (b *testbed) open(ctx context.Context, s Scenario, logger *slog.Logger) error {
	if s.store == polledSQL || s.store == listeningSQL {
		return b.openSQL(s)
	}
	nodes, network, err := scenario.OpenCluster(ctx, replicas, s.delay, logger)
	hosts, addrs := []string{"clients"}, []string{}
	for _, n := range nodes {
		b.opened, hosts, addrs = append(b.opened, n), append(hosts, n.ID()), append(addrs, n.Addr())
	}
	if err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	for _, from := range hosts {
		for _, to := range hosts {
			network.SetLink(from, to, memnet.Link{Delay: s.drawDelay})
		}
	}
	for _, n := range nodes {
		if s.store == embedded {
			b.stores = append(b.stores, n)
			continue
		}
		c, err := client.Open(client.Config{Addrs: addrs, Dial: network.Host("clients").Dial})
		if err != nil {
			return err
		}
		b.stores, b.opened = append(b.stores, c), append(b.opened, c)
	}
	return nil
}

func (b *testbed) openSQL(s Scenario) error {
	b.database = newDatabase(s.drawDelay)
	var config sqlstore.Config
	if s.store == listeningSQL {
		config.Listen = b.database.listen
	}
	for range replicas {
		db := sql.OpenDB(b.database)
		db.SetMaxOpenConns(connectionsPerReplica)
		db.SetMaxIdleConns(connectionsPerReplica)
		b.opened = append(b.opened, db)
		store, err := config.Open(db, sqlstore.Postgres)
		if err != nil {
			return err
		}
		b.stores, b.opened = append(b.stores, store), append(b.opened, store)
	}
	return nil
}

// close returns an error if the database has received a statement that it cannot execute.
func (b *testbed) close() error {
	for _, c := range slices.Backward(b.opened) {
		c.Close()
	}
	if b.database != nil {
		return b.database.close()
	}
	return nil
}

// drawDelay varies the delay by a fifth, so that the same replica does not win every race.
func (s Scenario) drawDelay() time.Duration { return s.delay*4/5 + rand.N(s.delay*2/5) }
