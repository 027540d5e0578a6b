package guide

// This file has the code of the recipe in docs/guides/migrations.md.

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pressly/goose/v3"
	_ "modernc.org/sqlite"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func migrate(ctx context.Context, store jobs.Store, provider *goose.Provider) error {
	pending, err := provider.HasPending(ctx)
	if err != nil || !pending {
		return err
	}
	job := lease.Job{Name: "billing/migrate"}
	return lease.Run(ctx, store, job, func(ctx context.Context, _ lease.Grant) error {
		_, err := provider.Up(ctx) // ctx ends if the lease is lost
		return err
	})
}

// migratedDatabase is a SQLite database that records the migrations which have run to their end.
type migratedDatabase struct {
	t        *testing.T
	db       *sql.DB
	store    *memstore.Store
	mu       sync.Mutex
	running  bool
	finished []int64
}

func withMigratedDatabase(t *testing.T, f func(*testing.T, *migratedDatabase)) {
	synctest.Test(t, func(t *testing.T) {
		db, err := sql.Open("sqlite", t.TempDir()+"/billing.db?_pragma=busy_timeout(10000)") // HasPending reads beside a migration
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		d := &migratedDatabase{t: t, db: db, store: memstore.New()}
		defer d.store.Close()
		f(t, d)
	})
}

// newProvider returns a replica's goose with n migrations of a minute each. before is called as each one starts.
func (d *migratedDatabase) newProvider(n int64, before func(version int64) error) *goose.Provider {
	var migrations []*goose.Migration
	for version := int64(1); version <= n; version++ {
		up := func(ctx context.Context, _ *sql.DB) error { // without a transaction, whose lock would hide an overlap
			if err := before(version); err != nil {
				return err
			}
			return d.apply(ctx, version)
		}
		migrations = append(migrations, goose.NewGoMigration(version, &goose.GoFunc{RunDB: up}, nil))
	}
	provider, err := goose.NewProvider(goose.DialectSQLite3, d.db, nil, goose.WithGoMigrations(migrations...))
	if err != nil {
		d.t.Fatal(err)
	}
	return provider
}

func (d *migratedDatabase) apply(ctx context.Context, version int64) error {
	d.mu.Lock()
	if d.running {
		d.t.Errorf("migration %d starts beside another", version)
	}
	d.running = true
	d.mu.Unlock()
	select {
	case <-time.After(time.Minute):
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running = false
	if ctx.Err() == nil {
		d.finished = append(d.finished, version)
	}
	return ctx.Err()
}

func (d *migratedDatabase) wantFinished(want ...int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.finished, want) {
		d.t.Errorf("the migrations %v have finished, want %v", d.finished, want)
	}
}

func proceed(int64) error { return nil }

func TestMigration_RunsOnceBeforeAnyReplicaServes(t *testing.T) {
	withMigratedDatabase(t, func(t *testing.T, d *migratedDatabase) {
		for _, want := range [][]int64{{1, 2, 3}, {1, 2, 3}, {1, 2, 3, 4, 5}} { // a first start, a restart and a new release
			var replicas sync.WaitGroup
			for range 3 {
				provider := d.newProvider(int64(len(want)), proceed)
				replicas.Go(func() {
					if err := migrate(t.Context(), d.store, provider); err != nil {
						t.Error(err)
					}
					d.wantFinished(want...)
				})
			}
			replicas.Wait()
		}
	})
}

// partitionedStore is a store that grants and renews nothing while its replica is cut off.
type partitionedStore struct {
	jobs.Store
	cutOff atomic.Bool
}

func (s *partitionedStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if s.cutOff.Load() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return s.Store.Renew(ctx, g, ttl)
}

func (s *partitionedStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if s.cutOff.Load() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return s.Store.Acquire(ctx, name, owner, ttl)
}

func TestMigration_StopsWhenItsLeaseIsLost(t *testing.T) {
	withMigratedDatabase(t, func(t *testing.T, d *migratedDatabase) {
		store := &partitionedStore{Store: d.store}
		first := d.newProvider(5, func(version int64) error {
			if version == 3 {
				store.cutOff.Store(true)
				time.AfterFunc(10*time.Minute, func() { store.cutOff.Store(false) })
			}
			return nil
		})
		var replica sync.WaitGroup
		replica.Go(func() {
			if err := migrate(t.Context(), store, first); !errors.Is(err, lease.ErrLost) {
				t.Errorf("the replica that was cut off got the error %v", err)
			}
		})
		time.Sleep(time.Minute)
		if err := migrate(t.Context(), d.store, d.newProvider(5, proceed)); err != nil {
			t.Error(err)
		}
		replica.Wait()
		d.wantFinished(1, 2, 3, 4, 5)
	})
}

func TestMigration_ContinuesAfterItsReplicaStops(t *testing.T) {
	withMigratedDatabase(t, func(t *testing.T, d *migratedDatabase) {
		ctx, stop := context.WithTimeout(t.Context(), 90*time.Second) // during the second migration
		defer stop()
		if migrate(ctx, d.store, d.newProvider(3, proceed)) == nil {
			t.Error("the replica serves without two of its migrations")
		}
		check(t, migrate(t.Context(), d.store, d.newProvider(3, proceed)))
		d.wantFinished(1, 2, 3)
	})
}

func TestMigration_OfANewReleaseDoesNotDelayAnOldReplica(t *testing.T) {
	withMigratedDatabase(t, func(t *testing.T, d *migratedDatabase) {
		check(t, migrate(t.Context(), d.store, d.newProvider(1, proceed)))
		var newReplica sync.WaitGroup
		defer newReplica.Wait()
		newReplica.Go(func() {
			if err := migrate(t.Context(), d.store, d.newProvider(5, proceed)); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(90 * time.Second)
		began := time.Now()
		if err := migrate(t.Context(), d.store, d.newProvider(1, proceed)); err != nil || time.Since(began) > time.Second {
			t.Errorf("the old replica serves after %v, with the error %v", time.Since(began), err)
		}
	})
}

// Three replicas of a new release fail to migrate, and an old one still starts. Each has one attempt.
func TestMigration_ThatFailsKeepsOnlyItsReleaseFromServing(t *testing.T) {
	withMigratedDatabase(t, func(t *testing.T, d *migratedDatabase) {
		check(t, migrate(t.Context(), d.store, d.newProvider(1, proceed)))
		var attempts atomic.Int64
		var replicas sync.WaitGroup
		for range 3 {
			provider := d.newProvider(2, func(int64) error {
				attempts.Add(1)
				return errors.New("syntax error")
			})
			replicas.Go(func() {
				if err := migrate(t.Context(), d.store, provider); err == nil || !strings.Contains(err.Error(), "syntax error") {
					t.Errorf("a new replica got the error %v, want the syntax error", err)
				}
			})
		}
		replicas.Wait()
		if attempts.Load() != 3 {
			t.Errorf("%d attempts, want 3", attempts.Load())
		}
		check(t, migrate(t.Context(), d.store, d.newProvider(1, proceed)))
	})
}
