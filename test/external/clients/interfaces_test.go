package clients

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// leaseInterface is one way for a program to use leases, such as the command or the Python client.
type leaseInterface struct {
	holders map[string]holdFunc // by the name of the method
	renew   renewFunc

	anyTTLOnSQL bool // it cannot know the limits of the service that owns the table
}

// holdFunc runs a job with no option but its TTL, or without that too if it is 0.
type holdFunc func(t *testing.T, s testStore, name string, ttl time.Duration) (grantReport, error)

// renewFunc renews g by hand, for its TTL.
type renewFunc func(t *testing.T, s testStore, g lease.Grant) error

// grantReport is what a job has seen at its start.
type grantReport struct {
	TTL, Remaining millis
	Elapsed        millis // since the call began; 0 if the job cannot read the time that remains
}

func toMillis(d time.Duration) millis { return millis(d) / millis(time.Millisecond) }

func newLeaseName() string { return "defaults/" + rand.Text() }

// testStore is a store with default settings, and the ways in which programs reach it.
type testStore struct {
	lease.CommonStore
	flags   []string // for the command
	address string   // for a client; empty for a SQL store
	cut     func()   // makes every later write hang
}

// openRaftStore starts a cluster of one node. Its cut freezes that node.
func openRaftStore(t *testing.T, command string) testStore {
	nodes := process.NewCluster(t, command, "a")
	nodes.Setting = "alone"
	node, address := nodes.Start("a"), nodes.Addrs["a"]
	eventually(t, "the node is healthy", func() bool { return nodes.Command("cluster", "health", "--addr", address).Run() == nil })
	store, err := client.Dial(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return testStore{CommonStore: store, flags: []string{"--addr", address}, address: address, cut: node.Freeze}
}

// openSQLStore creates a table in a new SQLite file. Its cut takes the file's write lock.
func openSQLStore(t *testing.T) testStore {
	file := filepath.Join(t.TempDir(), "leases.db")
	dsn := file + "?_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)"
	store, err := sqlstore.Config{CreateTable: true}.Connect(t.Context(), "sqlite", dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	cut := func() {
		db, err := sql.Open("sqlite", dsn+"&_txlock=immediate")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		if _, err := db.BeginTx(t.Context(), nil); err != nil { // the end of the test rolls it back
			t.Fatal(err)
		}
	}
	return testStore{CommonStore: store, flags: []string{"--store", "sqlite:" + file}, cut: cut}
}

func goInterface() leaseInterface {
	type job = func(context.Context, lease.Grant) error
	quiet := slog.New(slog.DiscardHandler)
	// observe turns a function that runs a job into a holdFunc.
	observe := func(run func(ctx context.Context, s lease.CommonStore, j lease.Job, f job) error) holdFunc {
		return func(t *testing.T, s testStore, name string, ttl time.Duration) (got grantReport, err error) {
			began := time.Now()
			err = run(t.Context(), s.CommonStore, lease.Job{Name: name, TTL: ttl, Logger: quiet}, func(_ context.Context, g lease.Grant) error {
				got = grantReport{TTL: toMillis(g.TTL), Remaining: toMillis(g.Remaining()), Elapsed: toMillis(time.Since(began))}
				return nil
			})
			return got, err
		}
	}
	holders := map[string]holdFunc{
		"Run": observe(func(ctx context.Context, s lease.CommonStore, j lease.Job, f job) error {
			return lease.Run(ctx, s, j, f)
		}),
		"Once": observe(func(ctx context.Context, s lease.CommonStore, j lease.Job, f job) error {
			_, err := lease.Once(ctx, s, j, time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), f)
			return err
		}),
		"Lock": observe(func(ctx context.Context, s lease.CommonStore, j lease.Job, f job) error {
			h, err := lease.Lock(ctx, s, j)
			if err != nil {
				return err
			}
			return errors.Join(f(h.Context(), h.Grant()), h.Unlock())
		}),
		"Runner": observe(func(ctx context.Context, s lease.CommonStore, j lease.Job, f job) error {
			ctx, stop := context.WithTimeout(ctx, time.Minute)
			defer stop()
			runner := jobs.New(s, jobs.Config{TTL: j.TTL, Logger: quiet})
			runner.Loop(j.Name, func(ctx context.Context, run *jobs.Run) error {
				defer stop()
				return f(ctx, run.Grant)
			})
			return runner.Run(ctx)
		}),
	}
	return leaseInterface{holders: holders, renew: func(t *testing.T, s testStore, g lease.Grant) error {
		_, err := s.Renew(t.Context(), g, g.TTL)
		return err
	}}
}

func commandInterface(command string) leaseInterface {
	run := func(t *testing.T, s testStore, name string, ttl time.Duration) (grantReport, error) {
		args := slices.Concat([]string{command, "run", name}, s.flags)
		if ttl != 0 {
			args = append(args, "--ttl", ttl.String())
		}
		return readReport(t, slices.Concat(args, []string{"--", command, "get", name, "-o", "json"}, s.flags))
	}
	return leaseInterface{holders: map[string]holdFunc{"run": run}, anyTTLOnSQL: true, renew: func(t *testing.T, s testStore, g lease.Grant) error {
		args := []string{command, "renew", g.Name, "--owner", g.Owner, "--token", fmt.Sprint(g.Token), "--ttl", g.TTL.String()}
		_, err := readOutput(t, slices.Concat(args, s.flags))
		return err
	}}
}

// clientInterface calls the methods of a client through a program that takes the arguments of python/defaults.py.
func clientInterface(program []string, methods ...string) leaseInterface {
	holders := map[string]holdFunc{}
	for _, method := range methods {
		holders[method] = func(t *testing.T, s testStore, name string, ttl time.Duration) (grantReport, error) {
			return readReport(t, slices.Concat(program, []string{method, s.address, name, fmt.Sprint(ttl.Milliseconds())}))
		}
	}
	return leaseInterface{holders: holders, renew: func(t *testing.T, s testStore, g lease.Grant) error {
		args := []string{"renew", s.address, g.Name, fmt.Sprint(g.TTL.Milliseconds()), g.Owner, fmt.Sprint(g.Token)}
		_, err := readOutput(t, slices.Concat(program, args))
		return err
	}}
}

func readReport(t *testing.T, program []string) (report grantReport, err error) {
	out, err := readOutput(t, program)
	if err == nil {
		err = json.Unmarshal(out, &report)
	}
	return report, err
}

// readOutput runs a program for at most a minute. An error includes its standard error.
func readOutput(t *testing.T, program []string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var log strings.Builder
	cmd := exec.CommandContext(ctx, program[0], program[1:]...)
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, &log)
	}
	return out, nil
}
