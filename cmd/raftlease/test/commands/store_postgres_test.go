package commands_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
)

// On PostgreSQL, "release" wakes a waiter whose next poll is an hour away, and "acquire --wait" listens for
// releases while it waits.
func TestCommand_ReleaseWakesPostgresWaiter(t *testing.T) {
	s := startServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	storeURL := "postgres://raftlease@/postgres?host=" + url.QueryEscape(s.Dir)
	env := map[string]string{"RAFTLEASE_STORE": storeURL}
	clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
	acquire := func() (token string) {
		return fmt.Sprintf("%.0f", clitest.Run(t, env, "acquire", "job", "--owner", "x", "--ttl", "10h", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)["token"])
	}
	token := acquire()

	c := &cli.Invocation{StoreURL: storeURL, Table: "raftlease", Timeout: clitest.HangTimeout}
	backend, err := c.OpenTable()
	if err != nil {
		t.Fatal(err)
	}
	defer backend.Close()
	ctx, cancel := context.WithTimeout(context.Background(), clitest.HangTimeout)
	defer cancel()
	counted := &countingStore{TableStore: backend}
	done, errStarted := make(chan error, 1), errors.New("the job has started")
	go func() {
		job := lease.Job{Name: "job", TTL: time.Hour, Poll: time.Hour}
		done <- lease.RunLoop(ctx, counted, job, func(context.Context, lease.Grant) error { return errStarted }) // makes no early polls
	}()
	db, err := sql.Open(s.Driver, s.DSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	waitForListeners := func(want int) {
		t.Helper()
		clitest.WaitUntil(t, fmt.Sprint(want, " connections listen"), func() bool {
			var got int
			if err := db.QueryRowContext(ctx, "SELECT count(*) FROM pg_stat_activity WHERE query = 'LISTEN \"raftlease\"'").Scan(&got); err != nil {
				t.Fatal(err)
			}
			return got == want
		})
	}
	waitForListeners(1)
	// The waiter retries once after it starts to listen.
	clitest.WaitUntil(t, "the waiter has retried", func() bool { return counted.acquires.Load() == 2 })
	clitest.Run(t, env, "release", "job", "--owner", "x", "--token", token).Want(t, cli.ExitOK)
	if err := <-done; !errors.Is(err, errStarted) {
		t.Fatalf("%v, want the job to start", err)
	}
	waitForListeners(0)

	token = acquire()
	waited := make(chan clitest.Result, 1)
	go func() { waited <- clitest.Run(t, env, "acquire", "job", "--owner", "y", "--wait", "1h") }()
	waitForListeners(1)
	clitest.Run(t, env, "release", "job", "--owner", "x", "--token", token).Want(t, cli.ExitOK)
	(<-waited).Want(t, cli.ExitOK)
}

// countingStore counts the acquires that have returned.
type countingStore struct {
	cli.TableStore
	acquires atomic.Int64
}

// Acquire implements lease.Store.
func (c *countingStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	defer c.acquires.Add(1)
	return c.TableStore.Acquire(ctx, name, owner, ttl)
}

// The command must not pass libpq's own parameters on to the server, which would reject the connection.
func TestCommand_LibpqParameters(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	s := startServer(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	go forwardTo(listener, s.Dir+"/.s.PGSQL.5432")
	parameters := []string{
		"keepalives=1", "keepalives_idle=30", "keepalives_interval=10", "keepalives_count=3", "tcp_user_timeout=30000", "gssencmode=prefer",
		"sslcompression=0", "client_encoding=auto", "fallback_application_name=cron", "ssl_min_protocol_version=TLSv1.2", "user=raftlease",
	}
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	keywords := strings.Join(parameters, " ") + " dbname=postgres port=" + port + " hostaddr=127.0.0.1"
	clitest.Run(t, nil, "sql", "create", "--store", keywords).Want(t, cli.ExitOK)
	clitest.Run(t, nil, "acquire", "job", "--owner", "a", "--ttl", "1h", "--store", keywords+" host=db.invalid").Want(t, cli.ExitOK)
	socket := "postgres://" + url.QueryEscape(s.Dir) + "/postgres?" + strings.Join(parameters, "&")
	clitest.Run(t, nil, "acquire", "job", "--owner", "b", "--store", socket).Want(t, cli.ExitHeld)
}

// forwardTo connects each client of listener to a Unix socket, until listener is closed.
func forwardTo(listener net.Listener, socket string) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("unix", socket)
		if err != nil {
			client.Close()
			continue
		}
		relay := func(to, from net.Conn) {
			_, _ = io.Copy(to, from)
			to.Close()
		}
		go relay(server, client)
		go relay(client, server)
	}
}
