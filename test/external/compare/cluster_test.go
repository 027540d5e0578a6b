package compare

import (
	"database/sql"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/loopback"
)

// clusterName is that of the cluster in its record.
const clusterName = "compare"

// raftCluster is the Raft store's side of a stage: three nodes, of which n1 leads.
type raftCluster struct {
	record     string // DSN of the database that has the record; "" for founders
	dir        string
	peers      map[string]string
	n1, n2, n3 *process
	client     *client.Client
}

// onRaft opens a stage on a cluster of three processes.
func onRaft(t testing.TB) *stage {
	t.Helper()
	s, addrs := clusterOf(t, "")
	s.employ(part{Addrs: addrs}, part{Addrs: addrs})
	return s
}

// onRecorded is onRaft with the record of the cluster in a PostgreSQL server.
func onRecorded(t testing.TB) *stage {
	t.Helper()
	server := postgres(t)
	s, addrs := clusterOf(t, server.DSN)
	s.employ(part{Addrs: addrs}, part{Addrs: addrs})
	return s
}

// clusterOf starts a cluster, and a stage without workers.
func clusterOf(t testing.TB, record string) (s *stage, addrs []string) {
	t.Helper()
	s = newStage(t)
	c := &raftCluster{record: record, dir: t.TempDir(), peers: map[string]string{}}
	s.raftCluster = c
	for _, id := range []string{"n1", "n2", "n3"} {
		c.peers[id] = loopback.Addr(t)
		addrs = append(addrs, c.peers[id])
	}
	c.n1, c.n2, c.n3 = s.node("n1"), s.node("n2"), s.node("n3")
	s.ready(c.n1, c.n2, c.n3)
	cl, err := client.Open(client.Config{Addrs: addrs})
	must(t, err)
	t.Cleanup(func() { cl.Close() })
	c.client = cl
	s.lead()
	return s, addrs
}

// node starts a node.
func (s *stage) node(id string) *process {
	s.t.Helper()
	return s.begin(part{ID: id, DSN: s.record, Dir: s.dirOf(id), Listen: s.peers[id], Peers: s.peers})
}

func (c *raftCluster) dirOf(id string) string { return filepath.Join(c.dir, id) }

// lead makes n1 the leader.
func (s *stage) lead() {
	s.t.Helper()
	s.eventually("n1 leads", func() bool {
		st, err := s.client.Status(patient(s.t), s.peers["n1"])
		if err == nil && st.State == "leader" {
			return true
		}
		_, _ = s.client.Transfer(patient(s.t), "n1") // asked again where it did not work
		return false
	})
}

// closeAll ends all nodes in good order, at once.
func (c *raftCluster) closeAll() {
	for _, n := range []*process{c.n1, c.n2, c.n3} {
		n.stdin.Close()
	}
	for _, n := range []*process{c.n1, c.n2, c.n3} {
		<-n.done
	}
}

// backUp copies the directory of a node that does not run.
func (s *stage) backUp(id string) {
	s.t.Helper()
	must(s.t, os.CopyFS(s.dirOf(id)+".backup", os.DirFS(s.dirOf(id))))
}

// restore puts the copy back.
func (s *stage) restore(id string) {
	s.t.Helper()
	must(s.t, os.RemoveAll(s.dirOf(id)))
	must(s.t, os.Rename(s.dirOf(id)+".backup", s.dirOf(id)))
}

// refused waits until a node has ended by itself, since its directory is an old copy.
func (s *stage) refused(n *process) {
	s.t.Helper()
	s.eventually(n.ID+" has ended", func() bool {
		select {
		case <-n.done:
			return true
		default:
			return false
		}
	})
}

// loseAll kills all nodes, which come back with empty disks. It says so to the database
// with the record, as "raftlease cluster gone" does, until a new cluster has formed.
func (s *stage) loseAll() {
	s.t.Helper()
	for _, n := range []*process{s.n1, s.n2, s.n3} {
		n.kill()
		must(s.t, os.RemoveAll(s.dirOf(n.ID)))
	}
	db, err := sql.Open("pgx", s.record)
	must(s.t, err)
	defer db.Close()
	registry := sqlstore.Cluster(db, sqlstore.Postgres, clusterName).Registry()
	lost, err := registry.Load(patient(s.t))
	must(s.t, err)
	s.n1, s.n2, s.n3 = s.node("n1"), s.node("n2"), s.node("n3")
	s.eventually("another cluster has formed", func() bool {
		for _, v := range slices.Concat(lost.Voters...) {
			_ = registry.(cluster.Declarer).DeclareGone(patient(s.t), v.Place) // refused for the first seconds
		}
		now, err := registry.Load(patient(s.t))
		return err == nil && now.Cluster != lost.Cluster
	})
}
