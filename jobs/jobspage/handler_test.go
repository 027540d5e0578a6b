package jobspage

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// testStore counts the reads of all jobs and the writes, and lets a test delay or fail them.
type testStore struct {
	*memstore.Store
	lists, puts atomic.Int64
	afterList   func(context.Context) error
	afterPut    func(context.Context) error
}

func newStore(t testing.TB) *testStore {
	succeed := func(context.Context) error { return nil }
	s := &testStore{Store: memstore.New(), afterList: succeed, afterPut: succeed}
	t.Cleanup(func() { s.Close() })
	return s
}

func (s *testStore) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	s.lists.Add(1)
	records, err := s.Store.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	return records, s.afterList(ctx)
}

func (s *testStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	s.puts.Add(1)
	if err := s.Store.Put(ctx, g, data); err != nil {
		return err
	}
	return s.afterPut(ctx)
}

// addJob stores the record of a cron job.
func (s *testStore) addJob(t testing.TB, name string, record jobrecord.Record) {
	t.Helper()
	record.Kind, record.TTLMillis = jobstatus.KindCron, 15_000
	data, err := record.Encode(nil)
	check(t, err)
	g, err := s.Acquire(t.Context(), name+jobrecord.Suffix, "test", time.Minute)
	check(t, err)
	check(t, s.Store.Put(t.Context(), g, data))
	check(t, s.Release(t.Context(), g))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func serve(h http.Handler, r *http.Request) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	h.ServeHTTP(response, r)
	return response
}

type pollResult struct {
	listResponse
	StoreError string
}

func poll(ctx context.Context, t testing.TB, h http.Handler, target string) (result pollResult) {
	t.Helper()
	response := serve(h, httptest.NewRequestWithContext(ctx, http.MethodGet, target, nil))
	if err := json.Unmarshal(response.Body.Bytes(), &result); err != nil || (response.Code == http.StatusOK) != (result.StoreError == "") {
		t.Errorf("status %d, %v: %s", response.Code, err, response.Body)
	}
	return result
}

// A store that refuses this server still serves the replicas, so the page must not say that jobs have stopped.
func TestHandler_TellsARefusalFromAnOutage(t *testing.T) {
	for _, cause := range []error{lease.ErrDenied, lease.ErrUnavailable} {
		store := newStore(t)
		store.afterList = func(context.Context) error { return cause }
		var got storeFailure
		check(t, json.Unmarshal(serve(New(store, Config{}), httptest.NewRequest(http.MethodGet, "/?list", nil)).Body.Bytes(), &got))
		if got.IsDenied != (cause == lease.ErrDenied) || got.Now == 0 {
			t.Errorf("%v: got %+v", cause, got)
		}
	}
}

func TestHandler_WorksUnderAnyPrefix(t *testing.T) {
	store := newStore(t)
	store.addJob(t, "nightly", jobrecord.Record{})
	h := New(store, Config{})
	mux := http.NewServeMux()
	mux.Handle("/{$}", h)
	mux.Handle("/exact", h)
	mux.Handle("/tenants/{tenant}/jobs/", h)
	mux.Handle("/stripped/", http.StripPrefix("/stripped", h))
	for _, path := range []string{"/", "/exact", "/tenants/7/jobs/", "/stripped/"} {
		response := serve(mux, httptest.NewRequest(http.MethodGet, path, nil))
		header := response.Header()
		if !strings.HasPrefix(response.Body.String(), "<!doctype html>") ||
			!strings.Contains(header.Get("Content-Security-Policy"), "frame-ancestors 'none'") || header.Get("X-Frame-Options") != "DENY" {
			t.Errorf("%s: status %d, %v, want a page that cannot be framed", path, response.Code, header)
		}
		if list := poll(t.Context(), t, mux, path+"?list&open=nightly"); list.Total != 1 || list.Open == nil || list.Actions {
			t.Errorf("%s: got %+v, want one job and no actions", path, list)
		}
	}
	if response := serve(h, httptest.NewRequest(http.MethodDelete, "/", nil)); response.Code != http.StatusMethodNotAllowed {
		t.Errorf("DELETE: status %d, want 405", response.Code)
	}
}
