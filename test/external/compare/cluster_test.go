package compare

import (
	"database/sql"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/sqlstore"
)

// clusterName is the name of the cluster in its registry.
const clusterName = "compare"

// raftCluster is the Raft store of a testbed: three nodes, of which n1 leads.
type raftCluster struct {
	registryDSN string // the DSN of the registry's database; "" for a list of founders
	dir         string
	peers       map[string]string
	n1, n2, n3  *childProcess
	client      *client.Client
}

// openRaft returns a testbed on a cluster of three processes.
func openRaft(t testing.TB, ttl time.Duration) *testbed {
	t.Helper()
	s, addrs := startCluster(t, "")
	s.startWorkers(ttl, childSpec{Addrs: addrs}, childSpec{Addrs: addrs})
	return s
}

// openRaftWithRegistry is like openRaft, with the cluster record in a PostgreSQL server.
func openRaftWithRegistry(t testing.TB, ttl time.Duration) *testbed {
	t.Helper()
	server := startPostgres(t)
	s, addrs := startCluster(t, server.DSN)
	s.startWorkers(ttl, childSpec{Addrs: addrs}, childSpec{Addrs: addrs})
	return s
}

// startCluster starts a cluster, and returns a testbed without workers.
func startCluster(t testing.TB, registryDSN string) (s *testbed, addrs []string) {
	t.Helper()
	s = newTestbed(t)
	c := &raftCluster{registryDSN: registryDSN, dir: t.TempDir(), peers: map[string]string{}}
	s.raftCluster = c
	for _, id := range []string{"n1", "n2", "n3"} {
		c.peers[id] = loopback.Addr(t)
		addrs = append(addrs, c.peers[id])
	}
	c.n1, c.n2, c.n3 = s.startNode("n1"), s.startNode("n2"), s.startNode("n3")
	s.awaitReady(c.n1, c.n2, c.n3)
	cl, err := client.Open(client.Config{Addrs: addrs, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	t.Cleanup(func() { cl.Close() })
	c.client = cl
	s.makeN1Leader()
	return s, addrs
}

// startNode starts a node process.
func (s *testbed) startNode(id string) *childProcess {
	s.t.Helper()
	return s.startChild(childSpec{ID: id, DSN: s.registryDSN, Dir: s.dirOf(id), Listen: s.peers[id], Peers: s.peers})
}

func (c *raftCluster) dirOf(id string) string { return filepath.Join(c.dir, id) }

// makeN1Leader transfers leadership to n1.
func (s *testbed) makeN1Leader() {
	s.t.Helper()
	s.eventually("n1 leads", func() bool {
		st, err := s.client.Status(testContext(s.t), s.peers["n1"])
		if err == nil && st.State == "leader" {
			return true
		}
		_, _ = s.client.Transfer(testContext(s.t), "n1") // retried after a failure
		return false
	})
}

// closeAll shuts all nodes down gracefully, at once.
func (c *raftCluster) closeAll() {
	for _, n := range []*childProcess{c.n1, c.n2, c.n3} {
		n.Stdin.Close()
	}
	for _, n := range []*childProcess{c.n1, c.n2, c.n3} {
		<-n.Done()
	}
}

// backUpDir copies the data directory of a stopped node.
func (s *testbed) backUpDir(id string) {
	s.t.Helper()
	must(s.t, os.CopyFS(s.dirOf(id)+".backup", os.DirFS(s.dirOf(id))))
}

// restoreDir replaces the data directory of a stopped node with its copy.
func (s *testbed) restoreDir(id string) {
	s.t.Helper()
	must(s.t, os.RemoveAll(s.dirOf(id)))
	must(s.t, os.Rename(s.dirOf(id)+".backup", s.dirOf(id)))
}

// awaitRejection waits until a node has exited because its directory is an outdated copy.
func (s *testbed) awaitRejection(n *childProcess) {
	s.t.Helper()
	s.eventually(n.ID+" has exited", n.Exited)
}

// loseAllDisks kills all nodes and restarts them with empty disks. They then behave as outside loopback.
func (s *testbed) loseAllDisks() {
	s.t.Helper()
	for _, n := range []*childProcess{s.n1, s.n2, s.n3} {
		n.Kill()
		must(s.t, os.RemoveAll(s.dirOf(n.ID)))
	}
	start := func(spec childSpec) *childProcess {
		spec.Exposed = true
		return s.startChild(spec)
	}
	s.n1, s.n2, s.n3 = start(s.n1.childSpec), start(s.n2.childSpec), start(s.n3.childSpec)
}

// loseRecordedDisks calls loseAllDisks. It then declares the old disks gone in the registry, as "raftlease cluster gone"
// does, until a new cluster has formed.
func (s *testbed) loseRecordedDisks() {
	s.t.Helper()
	db, err := sql.Open("pgx", s.registryDSN)
	must(s.t, err)
	defer db.Close()
	registry := sqlstore.Cluster(db, sqlstore.Postgres, clusterName).Registry()
	lost, err := registry.Load(testContext(s.t))
	must(s.t, err)
	s.loseAllDisks()
	s.eventually("another cluster has formed", func() bool {
		for _, v := range slices.Concat(lost.Voters...) {
			_ = registry.(cluster.Declarer).DeclareGone(testContext(s.t), v.Place) // the registry refuses this during the first seconds
		}
		now, err := registry.Load(testContext(s.t))
		return err == nil && now.Cluster != lost.Cluster
	})
}
