package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// This file has the code of README.md and docs/RECIPES.md.

type jobFunc = func(context.Context, *jobs.Run) error

func readme(ctx context.Context, node jobs.Store, migrate, report, poll, consume jobFunc) error {
	r := jobs.New(node, jobs.Config{})
	r.Startup("migrate", "v7", migrate) // once per version, while the other replicas wait
	r.Cron("nightly", "30 2 * * *", report, jobs.Options{Attempts: 3, Timeout: time.Hour})
	r.Loop("poller", poll)        // always, on one replica
	r.Shards("mail", 16, consume) // spread evenly over the replicas
	return r.Run(ctx)             // each function is a func(context.Context, *jobs.Run) error
}

func TestReadme(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		succeed := func(context.Context, *jobs.Run) error { return nil }
		time.AfterFunc(30*time.Second, func() {
			all, err := jobs.List(ctx, s.store, "")
			for _, status := range all {
				s.recordEvent("%s %s %v", status.Name, status.State, err)
			}
		})
		s.must(readme(ctx, s.store, succeed, succeed, runUntilCanceled, runUntilCanceled))
		s.wantEvents("mail running <nil>", "migrate done <nil>", "nightly idle <nil>", "poller running <nil>")
	})
}

func nightly(ctx context.Context, store jobs.Store, report func(context.Context, time.Time) error) error {
	r := jobs.New(store, jobs.Config{})
	r.Cron("nightly-report", "CRON_TZ=Europe/Berlin 30 2 * * *", func(ctx context.Context, run *jobs.Run) error {
		return report(ctx, run.ScheduledAt)
	}, jobs.Options{Attempts: 3, Backoff: time.Minute, Timeout: time.Hour})
	return r.Run(ctx)
}

func TestNightly_ReportsOnceANight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		ctx, stop := context.WithTimeout(t.Context(), 7*24*time.Hour)
		defer stop()

		var reports atomic.Int32
		var replicas sync.WaitGroup
		for range 3 {
			replicas.Go(func() {
				nightly(ctx, store, func(context.Context, time.Time) error {
					reports.Add(1)
					return nil
				})
			})
		}
		replicas.Wait()
		if got := reports.Load(); got != 7 {
			t.Errorf("%d reports in a week, want 7", got)
		}
	})
}

func partitions(r *jobs.Runner, consume func(ctx context.Context, partition int, offset []byte) ([]byte, error)) {
	r.Shards("orders", 64, func(ctx context.Context, run *jobs.Run) error {
		for ctx.Err() == nil {
			offset, err := consume(ctx, run.Shard, run.LastCheckpoint())
			if err != nil {
				return err
			}
			if err := run.Checkpoint(ctx, offset); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestPartitions_ResumeAtTheirOffsets(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var consumed [64]atomic.Int64
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			partitions(r, func(_ context.Context, partition int, offset []byte) ([]byte, error) {
				n, _ := strconv.ParseInt(string(offset), 10, 64)
				if before := consumed[partition].Swap(n); n < before {
					t.Errorf("partition %d went back from %d to %d", partition, before, n)
				}
				time.Sleep(10 * time.Second)
				return strconv.AppendInt(nil, n+1, 10), nil
			})
		})
		time.Sleep(time.Minute)
		s.replicas[0].kill()
		time.Sleep(2 * time.Minute)
		for partition := range consumed {
			if n := consumed[partition].Load(); n < 10 {
				t.Errorf("partition %d is at offset %d", partition, n)
			}
		}
	})
}

func migrateThenServe(ctx context.Context, r *jobs.Runner, migrate jobFunc, serve func(context.Context)) error {
	r.Startup("migrate", "v7", migrate, jobs.Options{Attempts: 3})
	failed := make(chan error, 1)
	go func() { failed <- r.Run(ctx) }()
	select {
	case <-r.Ready():
		go serve(ctx)
	case err := <-failed:
		return err
	}
	return <-failed
}

func TestMigration_ComesBeforeServing(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		ctx, stop := context.WithTimeout(t.Context(), time.Hour)
		defer stop()
		migrate := func(context.Context, *jobs.Run) error {
			time.Sleep(time.Minute)
			s.recordEvent("migrated")
			return nil
		}
		s.must(migrateThenServe(ctx, jobs.New(s.store, jobs.Config{}), migrate, func(context.Context) { s.recordEvent("serving") }))
		s.wantEvents("migrated", "serving")
	})
}

func sequencer(store jobs.Store, ownURL string, mux *http.ServeMux, serve func(http.ResponseWriter, lease.Grant)) *jobs.Runner {
	r := jobs.New(store, jobs.Config{URL: ownURL}) // such as "http://10.0.0.7:8080"
	var grant atomic.Pointer[lease.Grant]
	r.Loop("sequencer", func(ctx context.Context, run *jobs.Run) error {
		grant.Store(&run.Grant)
		defer grant.Store(nil)
		<-ctx.Done()
		return nil
	})
	mux.HandleFunc("/sequence", func(w http.ResponseWriter, req *http.Request) {
		if g := grant.Load(); g != nil && g.Check() == nil {
			serve(w, *g)
			return
		}
		holder, err := jobs.HolderURL(req.Context(), store, "sequencer")
		if err != nil || req.Header.Get("Forwarded-By") != "" {
			http.Error(w, "no holder, try again", http.StatusServiceUnavailable)
			return
		}
		target, _ := url.Parse(holder) // the holder's runner has validated it
		req.Header.Set("Forwarded-By", ownURL)
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, req)
	})
	return r
}

func TestSequencer_EveryReplicaForwardsToTheHolder(t *testing.T) {
	store := memstore.New()
	defer store.Close()
	var replicas sync.WaitGroup
	defer replicas.Wait()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var urls []string
	for i := range 2 {
		mux := http.NewServeMux()
		server := httptest.NewServer(mux)
		defer server.Close()
		urls = append(urls, server.URL)
		r := sequencer(store, server.URL, mux, func(w http.ResponseWriter, _ lease.Grant) { fmt.Fprint(w, i) })
		replicas.Go(func() { r.Run(ctx) })
	}
	get := func(base string) string {
		for ctx.Err() == nil {
			resp, err := http.Get(base + "/sequence")
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			if errors.Join(err, resp.Body.Close()) == nil && resp.StatusCode == http.StatusOK {
				return string(body)
			}
			time.Sleep(10 * time.Millisecond)
		}
		t.Fatal("the sequencer has no holder")
		return ""
	}
	if a, b := get(urls[0]), get(urls[1]); a != b {
		t.Errorf("the responses came from the replicas %s and %s", a, b)
	}
}
