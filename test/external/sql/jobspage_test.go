package sqltest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/jobs/jobspage"
	"github.com/raftlease/raftlease/sqlstore"
)

// pageUser sends the requests of the jobs page's script, for a store that has one job.
type pageUser struct {
	*testing.T
	page http.Handler
	job  string
}

func (u pageUser) send(r *http.Request, response any) {
	u.Helper()
	recorder := httptest.NewRecorder()
	u.page.ServeHTTP(recorder, r)
	must(u, json.Unmarshal(recorder.Body.Bytes(), response))
}

// await polls the page until its job satisfies ok.
func (u pageUser) await(what string, ok func(jobs.Status) bool) jobs.Status {
	u.Helper()
	var job jobs.Status
	eventually(u, "the job "+what, func() bool {
		var list struct{ Open jobs.Status }
		u.send(httptest.NewRequest(http.MethodGet, "/?list&open="+u.job, nil), &list)
		job = list.Open
		return ok(job)
	}, func() { u.Logf("%+v", job) })
	return job
}

// act sends an action with the given fields, and checks its outcome.
func (u pageUser) act(action, want string, fields map[string]any) {
	u.Helper()
	request := map[string]any{"id": rand.Text(), "action": action, "job": u.job}
	maps.Copy(request, fields)
	body, err := json.Marshal(request)
	must(u, err)
	r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	var reply struct{ Outcome, Message string }
	u.send(r, &reply)
	if reply.Outcome != want {
		u.Fatalf("%s: got %+v, want the outcome %q", body, reply, want)
	}
}

// The page and the runner have separate pools, as two processes do.
func TestJobsPage_ActionsReachARunner(t *testing.T) {
	forEachDatabaseIn(t, []string{"postgres", "mariadb"}, func(t *testing.T, d database) {
		quiet, store := slog.New(slog.DiscardHandler), d.newStore(t)
		var repaired atomic.Bool
		runner := jobs.New(d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{}), jobs.Config{TTL: time.Minute, Logger: quiet})
		runner.Cron("invoices", "@yearly", func(ctx context.Context, run *jobs.Run) error {
			switch isTrigger := run.ScheduledAt.Year() > 2020; {
			case isTrigger:
				<-ctx.Done()
			case !repaired.Load():
				return errors.New("the provider is down")
			}
			return nil
		})
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { _ = runner.Run(t.Context()) }) // a failure shows as a missing job
		allow := func(*http.Request, string, string) (string, error) { return "admin", nil }
		u := pageUser{t, jobspage.New(store, jobspage.Config{Authorize: allow, Timeout: waitTimeout, Logger: quiet}), "invoices"}
		u.await("is registered", func(j jobs.Status) bool { return !j.Next.IsZero() })

		u.act("pause", "done", map[string]any{"seconds": 3600})
		u.act("pause", "refused", nil)
		job := u.await("is paused", func(j jobs.Status) bool { return j.PausedBy == "admin (jobs page)" })
		u.act("resume", "done", map[string]any{"from": job.PausedSince, "through": job.PausedUntil})
		u.await("is resumed", func(j jobs.Status) bool { return j.State == jobs.StateIdle })

		u.act("trigger", "done", nil)
		job = u.await("runs", func(j jobs.Status) bool { return j.Current != nil })
		u.act("cancel", "done", map[string]any{"token": job.Current.Token})
		u.await("is canceled", func(j jobs.Status) bool { return j.Counts.Canceled == 1 })
		u.act("cancel", "refused", map[string]any{"token": job.Current.Token})

		first, second := time.Date(2019, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
		_, err := jobs.RerunRange(t.Context(), store, u.job, first, second)
		must(t, err)
		u.await("has failed twice", func(j jobs.Status) bool { return j.Counts.Failed == 2 })
		repaired.Store(true)
		u.act("dismiss", "done", map[string]any{"from": first, "through": first})
		u.act("rerun", "refused", map[string]any{"from": first, "through": first})
		u.act("rerun", "done", map[string]any{"from": second, "through": second})
		u.await("has finished only the second time", func(j jobs.Status) bool {
			return j.Counts == jobs.Counts{Succeeded: 1, Failed: 2, Canceled: 1} && j.LastSuccess.ScheduledAt.Equal(second) &&
				len(j.Unfinished) == 0 && len(j.Problems) == 0
		})
	})
}
