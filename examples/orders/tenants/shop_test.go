package main

// These tests run the program and the code of docs/guides/billing.md on PostgreSQL. Most use virtual time, which
// stands still while a query is in flight.

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

const (
	day     = 24 * time.Hour
	nightly = "0 3 * * *"
	acmeJob = "billing/invoices/acme"
)

// epoch is the start of virtual time.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// postgres is the server that the tests use one after another. The first of them starts it.
var postgres *servers.Server

func TestMain(m *testing.M) {
	code := m.Run()
	if postgres != nil {
		if err := postgres.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// requirePostgres must be called outside a synctest bubble.
func requirePostgres(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a server")
	}
	if postgres == nil {
		postgres = servers.Require(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

// printedSQL returns the blocks of SQL of a page.
func printedSQL(t *testing.T, path string) (blocks []string) {
	t.Helper()
	for _, m := range regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(readFile(t, path), -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no SQL", path)
	}
	return blocks
}

// openTestDatabase returns a database with the program's tables, which are empty.
func openTestDatabase(t *testing.T) *sql.DB {
	db, err := sql.Open(postgres.Driver, postgres.DSN)
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	_, err = db.Exec("DROP TABLE IF EXISTS orders, invoices, tenants;" + readFile(t, "schema.sql"))
	check(t, err)
	return db
}

// shop is a service whose replicas share a database and a store.
type shop struct {
	t        *testing.T
	db       *sql.DB
	store    *memstore.Store
	replicas []*replica

	// fault, if set, wraps the next call of a job's function.
	fault atomic.Pointer[fault]
}

// fault is called on replica r instead of a job's function, which is work.
type fault func(ctx context.Context, r *replica, work func(context.Context) error) error

// withShop calls f in virtual time.
func withShop(t *testing.T, f func(t *testing.T, s *shop)) {
	requirePostgres(t)
	synctest.Test(t, func(t *testing.T) {
		s := &shop{t: t, db: openTestDatabase(t), store: memstore.New()}
		defer s.store.Close()
		defer s.stopAll()
		f(t, s)
	})
}

// replica is a process with its connection to the store.
type replica struct {
	jobs.Store
	lease.Watcher
	shop   *shop
	cutOff atomic.Bool // none of its writes reach the store
	cancel context.CancelFunc
	done   chan struct{}
}

func (r *replica) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if r.cutOff.Load() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return r.Store.Acquire(ctx, name, owner, ttl)
}

func (r *replica) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if r.cutOff.Load() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return r.Store.Renew(ctx, g, ttl)
}

func (r *replica) Release(ctx context.Context, g lease.Grant) error {
	if r.cutOff.Load() {
		return lease.ErrUnavailable
	}
	return r.Store.Release(ctx, g)
}

func (r *replica) Put(ctx context.Context, g lease.Grant, data []byte) error {
	if r.cutOff.Load() {
		return lease.ErrUnavailable
	}
	return r.Store.Put(ctx, g, data)
}

// release is a version of the service. It runs r until ctx ends.
type release func(ctx context.Context, r *jobs.Runner, store jobs.Store, db *sql.DB) error

// start starts n replicas, 20 s apart.
func (s *shop) start(n int, serve release) {
	for range n {
		ctx, cancel := context.WithCancel(context.Background())
		r := &replica{Store: s.store, Watcher: s.store, shop: s, cancel: cancel, done: make(chan struct{})}
		runner := jobs.New(r, jobs.Config{Replica: fmt.Sprint("r", len(s.replicas)), Logger: slog.New(slog.DiscardHandler)})
		runner.Use(func(ctx context.Context, run *jobs.Run, next jobFunc) error {
			if f := s.fault.Swap(nil); f != nil {
				return (*f)(ctx, r, func(ctx context.Context) error { return next(ctx, run) })
			}
			return next(ctx, run)
		})
		s.replicas = append(s.replicas, r)
		go func() {
			defer close(r.done)
			if err := serve(ctx, runner, r, s.db); err != nil {
				s.t.Error(err)
			}
		}()
		time.Sleep(20 * time.Second)
	}
}

func (s *shop) stopAll() {
	for _, r := range s.replicas {
		r.cancel()
		<-r.done
	}
}

func (s *shop) exec(statement string, args ...any) {
	s.t.Helper()
	_, err := s.db.Exec(statement, args...)
	check(s.t, err)
}

// addOrders gives a tenant an order of 1 at half past each hour between two offsets from the epoch.
func (s *shop) addOrders(tenant string, from, until time.Duration) {
	s.t.Helper()
	s.exec(`INSERT INTO orders (tenant, created, amount)
		SELECT $1, generate_series($2::timestamptz, $3, '1 hour'), 1`, tenant, epoch.Add(from+30*time.Minute), epoch.Add(until))
}

// wantInvoices checks all invoices. Each has the form "TENANT END-OF-PERIOD TOTAL".
func (s *shop) wantInvoices(want ...string) {
	s.t.Helper()
	var got string
	check(s.t, s.db.QueryRow(`SELECT coalesce(string_agg(
		concat_ws(' ', tenant, to_char(period_end AT TIME ZONE 'UTC', 'Mon FMDD HH24:MI'), total), ', '
		ORDER BY tenant, period_end), '') FROM invoices`).Scan(&got))
	if want := strings.Join(want, ", "); got != want {
		s.t.Errorf("the invoices are\n%s\nwant\n%s", got, want)
	}
}

// wantBilledOnce checks that there are n orders, and that each is on one invoice.
func (s *shop) wantBilledOnce(n int) {
	s.t.Helper()
	var marked, unmarked, total int
	check(s.t, s.db.QueryRow(`SELECT count(billed_for), count(*) - count(billed_for),
		(SELECT coalesce(sum(total), 0) FROM invoices) FROM orders`).Scan(&marked, &unmarked, &total))
	if marked != n || unmarked != 0 || total != n {
		s.t.Errorf("the invoices total %d, with %d orders marked and %d not; want %d, all marked", total, marked, unmarked, n)
	}
}

// wantJobs checks the names of the stored jobs, and that none has a problem.
func (s *shop) wantJobs(want ...string) {
	s.t.Helper()
	stored, err := jobs.List(s.t.Context(), s.store, "")
	check(s.t, err)
	var got []string
	for _, job := range stored {
		got = append(got, strings.Join(append([]string{job.Name}, job.Problems...), " "))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Errorf("the jobs and their problems are %q, want %q", got, want)
	}
}

// backfill requests a backfill of acme's job, from an offset from the epoch until now.
func (s *shop) backfill(from time.Duration) {
	s.t.Helper()
	_, err := jobs.RerunRange(s.t.Context(), s.store, acmeJob, epoch.Add(from), time.Now())
	check(s.t, err)
}

// sleepUntil sleeps until d after the epoch.
func sleepUntil(d time.Duration) { time.Sleep(time.Until(epoch.Add(d))) }
