package features

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"golang.org/x/sync/errgroup"
	_ "modernc.org/sqlite"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/transport/secure"
)

// The interfaces. viaNode is a cluster of one node. The others on Raft have three nodes in this process, with a secret except
// for viaHTTP.
const (
	viaNode       = "node"
	viaFollower   = "follower"
	viaClient     = "client"
	viaCommand    = "command"
	viaHTTP       = "http"
	viaPython     = "python"
	viaTypeScript = "typescript"
	viaSQLite     = "sqlite"
	viaPostgres   = "postgres"
	viaMariaDB    = "mariadb"
	viaLibrary    = "library" // needs no store
)

var (
	raftStores = []string{viaNode, viaFollower, viaClient}
	sqlStores  = []string{viaSQLite, viaPostgres, viaMariaDB}
	allStores  = slices.Concat(raftStores, sqlStores)

	quiet = slog.New(slog.DiscardHandler)

	sharedDir string // for what all cells share, such as the built command
	databases = map[string]*servers.Server{}
)

func TestMain(m *testing.M) {
	var err error
	if sharedDir, err = os.MkdirTemp("", "features-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(sharedDir)
	m.Run()
	for _, s := range databases {
		s.Close()
	}
}

// target is a new, empty store behind one interface. It is closed when the test ends.
type target struct {
	testing.TB
	ctx   context.Context
	via   string
	store lease.CommonStore

	nodes  []*raftlease.Node // the leader first
	secret string

	driver, dsn string
}

func newTarget(tb testing.TB, via string) *target {
	t := &target{TB: tb, ctx: tb.Context(), via: via}
	switch via {
	case viaLibrary:
	case viaSQLite, viaPostgres, viaMariaDB:
		t.store = t.openTable()
	case viaNode:
		t.nodes = t.openNodes(1)
		t.store = t.nodes[0]
	default:
		if via != viaHTTP {
			t.secret = secure.New()
		}
		t.nodes = t.openNodes(3)
		t.store = t.nodes[0]
	}
	switch via {
	case viaFollower:
		t.store = t.nodes[1]
	case viaClient:
		c, err := client.Open(client.Config{Addrs: []string{t.nodes[0].Addr()}, Secret: t.secret, Logger: quiet})
		t.must(err)
		t.Cleanup(func() { c.Close() })
		t.store = c
	}
	return t
}

func (t *target) must(err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

// openNodes starts a cluster, and returns its nodes when they are ready, the leader first.
func (t *target) openNodes(count int) (nodes []*raftlease.Node) {
	var addrs []string
	for range count {
		addrs = append(addrs, loopback.Addr(t))
	}
	t.Cleanup(func() {
		closeAll(nodes)
		t.nodes, t.store, nodes = nil, nil, nil // the test keeps this function, and so would keep their state
	})
	for i, addr := range addrs {
		n, err := raftlease.Open(raftlease.Config{
			ID: fmt.Sprint("n", i), Dir: t.TempDir(), Listen: addr, Cluster: raftlease.Founders(addrs...), Secret: t.secret, Logger: quiet,
		})
		t.must(err)
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		t.must(n.Ready(t.ctx))
	}
	leader := max(0, slices.IndexFunc(nodes, func(n *raftlease.Node) bool { return n.Status().State == "leader" }))
	nodes[0], nodes[leader] = nodes[leader], nodes[0]
	return nodes
}

func closeAll(nodes []*raftlease.Node) {
	var closing sync.WaitGroup
	for _, n := range nodes {
		closing.Go(func() { n.Close() })
	}
	closing.Wait()
}

// openTable returns a store on a new table. Only the benchmark, which is sequential, uses servers.
func (t *target) openTable() *sqlstore.Store {
	table := "t_" + strings.ToLower(rand.Text())
	if t.via == viaSQLite {
		const parameters = "?_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)" // those of the manual
		t.driver, t.dsn, table = "sqlite", filepath.Join(t.TempDir(), "leases.db")+parameters, "raftlease"
	} else {
		if databases[t.via] == nil {
			start := servers.MariaDB
			if t.via == viaPostgres {
				start = func() (*servers.Server, error) { return servers.Postgres() }
			}
			databases[t.via] = servers.Require(t, start)
		}
		t.driver, t.dsn = databases[t.via].Driver, databases[t.via].DSN
	}
	s, err := sqlstore.Config{Table: table, CreateTable: true}.Connect(t.ctx, t.driver, t.dsn)
	t.must(err)
	t.Cleanup(func() { s.Close() })
	return s
}

// openDB returns a pool of its own on the target's database.
func (t *target) openDB() *sql.DB {
	db, err := sql.Open(t.driver, t.dsn)
	t.must(err)
	t.Cleanup(func() { db.Close() })
	return db
}

func (t *target) acquire(name string) lease.Grant {
	g, err := t.store.Acquire(t.ctx, name, "owner", time.Hour)
	t.must(err)
	return g
}

// hold acquires count leases with this prefix and the numbers from 1, and returns their grants.
func (t *target) hold(prefix string, count int) []lease.Grant {
	grants := make([]lease.Grant, count)
	t.inParallel(count, func(i int) (err error) {
		grants[i], err = t.store.Acquire(t.ctx, fmt.Sprint(prefix, i+1), "owner", time.Hour)
		return err
	})
	return grants
}

// leaveReleased acquires and releases count names.
func (t *target) leaveReleased(count int) {
	grants := t.hold("released/", count)
	t.inParallel(count, func(i int) error { return t.store.Release(t.ctx, grants[i]) })
}

func (t *target) inParallel(count int, f func(i int) error) {
	var calls errgroup.Group
	calls.SetLimit(64)
	for i := range count {
		calls.Go(func() error { return f(i) })
	}
	t.must(calls.Wait())
}

// inBackground runs f until stop is called or the test ends.
func (t *target) inBackground(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.ctx)
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// errorOf drops the result of a call that is only timed.
func errorOf[T any](_ T, err error) error { return err }
