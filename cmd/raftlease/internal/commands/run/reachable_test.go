package run

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/lease"
)

// failingStore is an empty store whose reads fail until a certain time.
type failingStore struct {
	cli.Store
	err   error
	until time.Time
}

func (s failingStore) Get(context.Context, string) (lease.Record, error) {
	if time.Now().Before(s.until) {
		return lease.Record{}, s.err
	}
	return lease.Record{}, lease.ErrNotFound
}

func TestCheckReachable_RetriesOnlyAnOutageOfTheDatabase(t *testing.T) {
	starting, missingTable := &pgconn.PgError{Code: "57P03"}, &pgconn.PgError{Code: "42P01"}
	for name, c := range map[string]struct {
		err, want    error
		lasts, takes time.Duration
	}{
		"a restart":     {starting, nil, 3 * time.Second, 3 * time.Second},
		"a long outage": {starting, starting, time.Hour, time.Minute},
		"a mistake":     {missingTable, missingTable, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			backend := failingStore{err: c.err, until: began.Add(c.lasts)}
			invocation := new(cli.Invocation)
			invocation.StoreURL = "postgres://db/app"
			err := checkReachable(t.Context(), invocation, backend, options{responseTimeout: time.Minute})
			if took := time.Since(began); !errors.Is(err, c.want) || took != c.takes {
				t.Errorf("%s: error %v after %v, want %v after %v", name, err, took, c.want, c.takes)
			}
		})
	}
}
