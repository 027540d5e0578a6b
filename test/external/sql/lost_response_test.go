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

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// gateway is a proxy to a PostgreSQL server that can shut down instead of delivering the response to a write.
type gateway struct {
	net.Listener
	serverSocket string
	dropResponse atomic.Bool
}

// openThroughGateway connects to the private server with lib/pq, through a gateway.
func openThroughGateway(t testing.TB) (database, *gateway) {
	t.Helper()
	skipIfShort(t)
	const socket = ".s.PGSQL.5432"
	server, dir := servers.Require(t, sharedPostgres), t.TempDir()
	ln, err := net.Listen("unix", filepath.Join(dir, socket))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	g := &gateway{Listener: ln, serverSocket: filepath.Join(server.Dir, socket)}
	go func() {
		for {
			c, err := g.Accept()
			if err != nil {
				return
			}
			go g.forward(c)
		}
	}()
	return open(t, sqlstore.Postgres, "postgres", servers.PostgresAt(dir), uniqueTable()), g
}

// forward proxies one connection. Once dropResponse is set, it shuts the gateway down when the server confirms a write.
func (g *gateway) forward(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("unix", g.serverSocket)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(server, client) }()
	response := make([]byte, 1<<16)
	for {
		n, err := server.Read(response)
		if err != nil {
			return
		}
		if g.dropResponse.Load() && (bytes.Contains(response[:n], []byte("UPDATE 1\x00")) || bytes.Contains(response[:n], []byte("INSERT 0 1\x00"))) {
			g.Close()
			return
		}
		if _, err := client.Write(response[:n]); err != nil {
			return
		}
	}
}

// G6: lib/pq reports that nothing was sent if the connection ends before the response. The write was executed and the
// server is unreachable, so the outcome is unknown.
func TestStore_LostResponseIsUnknownOutcome(t *testing.T) {
	for what, call := range map[string]func(s *sqlstore.Store, g lease.Grant) error{
		"acquire": func(s *sqlstore.Store, _ lease.Grant) error {
			_, err := s.Acquire(bg, "new", "a", time.Minute)
			return err
		},
		"renew": func(s *sqlstore.Store, g lease.Grant) error {
			_, err := s.Renew(bg, g, time.Minute)
			return err
		},
		"update": func(s *sqlstore.Store, _ lease.Grant) error {
			_, err := rowdata.For(s).TryUpdate(bg, "record", time.Minute, func(data []byte) ([]byte, error) { return data, nil })
			return err
		},
		"release": func(s *sqlstore.Store, g lease.Grant) error { return s.Release(bg, g) },
		"put":     func(s *sqlstore.Store, g lease.Grant) error { return s.Put(bg, g, []byte("x")) },
	} {
		t.Run(what, func(t *testing.T) {
			d, proxy := openThroughGateway(t)
			s := d.newStore(t)
			g := acquire(t, s, "job", "a", time.Minute)
			putData(t, s, "record", "x")
			proxy.dropResponse.Store(true)
			if err := call(s, g); !errors.Is(err, lease.ErrUnknownOutcome) {
				t.Errorf("error %v, want lease.ErrUnknownOutcome", err)
			}
		})
	}
}
