//go:build unix

package cluster

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/netns"
)

// serviceHosts names the network namespaces. Six are enough for a rolling update of five nodes.
var serviceHosts = []string{"1", "2", "3", "4", "5", "6"}

// useNamespaces gives each node a network namespace, if the machine allows it. The client can always reach all of
// them.
func (s *service) useNamespaces() (err error) {
	s.hosts, err = netns.New(serviceHosts...)
	if err != nil {
		return err
	}
	s.t.Cleanup(s.hosts.Close)
	s.hostOf = map[string]string{}
	s.Launch = func(id string, cmd *exec.Cmd) error {
		cmd.Args = append(cmd.Args, "--insecure")
		return s.hosts.Start(s.hostOf[id], cmd)
	}
	cfg := client.Config{Dial: func(ctx context.Context, addr string) (net.Conn, error) { return s.hosts.Dial(ctx, "", addr) }}
	for _, id := range s.ids {
		s.assignAddress(id)
		cfg.Addrs = append(cfg.Addrs, s.Addrs[id])
	}
	cl, err := client.Open(cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	s.client.Close()
	s.client = cl
	return nil
}

// assignAddress gives a node a new address for its next start.
func (s *service) assignAddress(id string) {
	s.Addrs[id], s.addressedAt[id] = loopback.Addr(s.t), time.Now()
	if s.hosts == nil {
		return
	}
	free := slices.IndexFunc(serviceHosts, func(host string) bool {
		return !slices.ContainsFunc(s.ids, func(id string) bool { return s.hostOf[id] == host })
	})
	s.hostOf[id] = serviceHosts[free]
	_, port, _ := strings.Cut(s.Addrs[id], ":")
	s.Addrs[id] = net.JoinHostPort(s.hosts.Addr(s.hostOf[id]), port)
}

// awaitStatus waits until the status of a node satisfies ok.
func (s *service) awaitStatus(id, what string, ok func(client.Status) bool) {
	s.t.Helper()
	var status client.Status
	var err error
	eventually(s.t, fmt.Sprintf("node %s %s", id, what), func() bool {
		status, err = s.client.Status(testContext(s.t), s.Addrs[id])
		return err == nil && ok(status)
	}, func() { s.t.Logf("status %+v, %v", status, err) })
}

// cutOff drops the packets between one node and the others, sometimes for so long that the node's vote moves to a
// standby. The node can still reach the registry.
func (s *service) cutOff() {
	id, l := s.ids[0], links{t: s.t, ids: serviceHosts, hosts: s.hosts}
	paths := slices.Concat(l.toAndFrom(s.hostOf[id]))
	l.setCut(true, paths...)
	s.checkServes()
	s.awaitStatus(id, "knows no leader", func(status client.Status) bool { return status.Leader == "" })
	time.Sleep(time.Duration(s.rng.IntN(20)) * time.Second)
	s.checkServes()
	l.setCut(false, paths...)
}

// replaceNodeWithoutRegistry replaces a crashed node while the database is locked. The other nodes keep serving, and
// the new one waits for the cluster record.
func (s *service) replaceNodeWithoutRegistry() {
	defer s.lockDatabase().Close()
	s.checkServes()
	id := s.ids[0]
	s.killAndWipe(id)
	s.Start(id)
	s.awaitStatus(id, "waits for the record", func(status client.Status) bool {
		return strings.Contains(status.Waiting, "cannot read the cluster record")
	})
	s.checkServes()
}

// lockDatabase blocks all readers and writers of the database until the returned file is closed. This module has no
// SQLite driver, so it takes the eight locks of the write-ahead log directly (https://www.sqlite.org/walformat.html).
func (s *service) lockDatabase() *os.File {
	f, err := os.OpenFile(s.databasePath+"-shm", os.O_RDWR, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	eventually(s.t, "the database is locked", func() bool {
		return syscall.FcntlFlock(f.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK, Start: 120, Len: 8}) == nil
	})
	return f
}
