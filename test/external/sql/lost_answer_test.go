package sqltest

import (
	"bytes"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/lib/pq"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/servers"
)

// gateway is the way to a PostgreSQL server, which can end together with the answer
// to a change.
type gateway struct {
	net.Listener
	to   string
	ends atomic.Bool
}

// onGateway returns the private server by lib/pq, behind a gateway.
func onGateway(t testing.TB) (database, *gateway) {
	t.Helper()
	slow(t)
	const socket = ".s.PGSQL.5432"
	server, dir := servers.Require(t, thePostgres), t.TempDir()
	ln, err := net.Listen("unix", filepath.Join(dir, socket))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	g := &gateway{Listener: ln, to: filepath.Join(server.Dir, socket)}
	go func() {
		for {
			c, err := g.Accept()
			if err != nil {
				return
			}
			go g.carry(c)
		}
	}()
	return open(t, sqlstore.Postgres, "postgres", servers.PostgresAt(dir), uniqueTable()), g
}

// carry carries one connection, until the server says that a change is committed.
func (g *gateway) carry(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("unix", g.to)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(server, client) }()
	answer := make([]byte, 1<<16)
	for {
		n, err := server.Read(answer)
		if err != nil {
			return
		}
		if g.ends.Load() && (bytes.Contains(answer[:n], []byte("UPDATE 1\x00")) || bytes.Contains(answer[:n], []byte("INSERT 0 1\x00"))) {
			g.Close()
			return
		}
		if _, err := client.Write(answer[:n]); err != nil {
			return
		}
	}
}

// G6: lib/pq says that nothing was sent when the connection ended before the answer.
// The change was made, and nobody can be asked: its outcome is unknown.
func TestStore_AnswerIsLost(t *testing.T) {
	for what, call := range map[string]func(s *sqlstore.Store, g lease.Grant) error{
		"acquire": func(s *sqlstore.Store, _ lease.Grant) error {
			_, err := s.Acquire(bg, "new", "a", time.Minute)
			return err
		},
		"renew": func(s *sqlstore.Store, g lease.Grant) error {
			_, err := s.Renew(bg, g, time.Minute)
			return err
		},
		"release": func(s *sqlstore.Store, g lease.Grant) error { return s.Release(bg, g) },
		"put":     func(s *sqlstore.Store, g lease.Grant) error { return s.Put(bg, g, []byte("x")) },
	} {
		t.Run(what, func(t *testing.T) {
			d, way := onGateway(t)
			s := d.store(t)
			g := acquire(t, s, "job", "a", time.Minute)
			way.ends.Store(true)
			if err := call(s, g); !errors.Is(err, lease.ErrUnknownOutcome) {
				t.Errorf("error %v, want lease.ErrUnknownOutcome", err)
			}
		})
	}
}
