package commands_test

import (
	"bytes"
	"context"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/relay"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// tappedConn notes whether the text has been written to it.
type tappedConn struct {
	net.Conn
	text string
	seen *atomic.Bool
}

func (c tappedConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(c.text)) {
		c.seen.Store(true)
	}
	return c.Conn.Write(p)
}

// MySQL generates a certificate at its first start. A server that has none must keep working.
func TestCommand_UsesTheTLSThatMySQLOffers(t *testing.T) {
	startMariaDB := func(t *testing.T) *servers.Server { return startServer(t, servers.MariaDB) }
	for name, start := range map[string]func(*testing.T) *servers.Server{"MySQL": startMySQL, "MariaDB without TLS": startMariaDB} {
		t.Run(name, func(t *testing.T) {
			const leaseName = "customer-4711"
			s := start(t)
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			var seen atomic.Bool
			defer relay.Start(listener, func(ctx context.Context) (net.Conn, error) {
				c, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(s.Dir, "socket"))
				return tappedConn{c, leaseName, &seen}, err
			}, new(relay.Direction), new(relay.Direction)).Close()

			address := listener.Addr().String()
			url, dsn := "mysql://root@"+address+"/"+servers.MariaDBName, "root@tcp("+address+")/"+servers.MariaDBName
			clitest.Run(t, nil, "sql", "create", "--store", url).Want(t, cli.ExitOK)
			offersTLS := name == "MySQL"
			for store, encrypts := range map[string]bool{url: offersTLS, dsn: offersTLS, url + "?ssl-mode=DISABLED": false, dsn + "?tls=false": false} {
				seen.Store(false)
				clitest.Run(t, nil, "acquire", leaseName, "--owner", "a", "--store", store).Want(t, cli.ExitOK)
				if seen.Load() == encrypts {
					t.Errorf("%s: the name was sent in the clear: %t", store, seen.Load())
				}
			}
		})
	}
}
