package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/memstore"
)

// A unit test needs no cluster and no database: memstore is a store too, and time is virtual.
func TestWriteReport_ReplicasTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		out := make(lines, 6)
		var replicas errgroup.Group
		for _, name := range []string{"a", "b", "c"} {
			replicas.Go(func() error { return writeReport(t.Context(), store, name, out) })
		}
		if err := replicas.Wait(); err != nil {
			t.Fatal(err)
		}
		wantThreeTurns(t, out, "exclusive")
	})
}

func TestWriteReport_StopsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		out := make(lines, 2)
		if err := writeReport(ctx, store, "a", out); !errors.Is(err, context.DeadlineExceeded) || len(out) != 1 {
			t.Errorf("got error %v and %d lines, want the context's error before the work is done", err, len(out))
		}
	})
}

func TestRunReplicas_OnBothStores(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: three replicas work for a second each")
	}
	for kind, guarantee := range map[string]string{"raft": "exclusive", "sqlite": "eventual"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			out, addrs := make(lines, 6), []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
			if err := runReplicas(t.Context(), kind, t.TempDir(), addrs, out); err != nil {
				t.Fatal(err)
			}
			wantThreeTurns(t, out, guarantee)
		})
	}
}

func TestRunReplicas_RejectsAnUnknownStore(t *testing.T) {
	err := runReplicas(t.Context(), "redis", t.TempDir(), []string{"127.0.0.1:0"}, nil)
	if err == nil || !strings.Contains(err.Error(), "want raft or sqlite") {
		t.Errorf("got error %v, want the allowed stores", err)
	}
}

// lines collects the output of concurrent replicas.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// wantThreeTurns checks that each replica was done before the next one started, with a larger token.
func wantThreeTurns(t *testing.T, out lines, guarantee string) {
	t.Helper()
	close(out)
	var previous uint64
	for range 3 {
		start, end := <-out, <-out
		var name string
		var token uint64
		_, err := fmt.Sscanf(start, "%s starts with token %d ("+guarantee+")", &name, &token)
		if err != nil || token <= previous || end != name+" is done\n" {
			t.Fatalf("after token %d, got %q and %q, want one replica's turn on an %s store", previous, start, end, guarantee)
		}
		previous = token
	}
}
