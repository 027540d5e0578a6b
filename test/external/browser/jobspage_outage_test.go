package browser

import (
	"database/sql"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/jobs/jobspage"
	"github.com/raftlease/raftlease/sqlstore"
)

// PostgreSQL crashes while a question is open, and again while the dialog follows a trigger. The page is never reloaded.
func TestJobsPage_OutlastsAnOutageOfPostgres(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser and PostgreSQL")
	}
	server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	t.Cleanup(func() { check(t, server.Close()) })
	store, err := sqlstore.Config{CreateTable: true}.Connect(t.Context(), server.Driver, server.DSN)
	check(t, err)
	t.Cleanup(func() { store.Close() })
	s := backend{Store: store}
	s.putIdleRecord(t, "report", jobrecord.Record{Next: newYear(2100)})
	allow := func(*http.Request, string, string) (string, error) { return "admin", nil }
	b := openTab(t, mount(t, jobspage.New(store, jobspage.Config{Authorize: allow, Logger: slog.New(slog.DiscardHandler)})), 1280, 800)
	b.awaitText("h1", "Healthy")
	b.openJob("report")

	b.ask("[data-action=pause]", "Pause report?")
	check(t, server.Crash())
	b.confirm("Not done", "Nothing has changed.")
	b.awaitText("header", "The store is unreachable", "Check that the database is running", "The jobs below are those of")
	b.awaitText("[data-job=report]", "unknown")
	b.awaitText("#old", "may be out of date")
	b.awaitElement("#side [data-action=pause]:disabled")
	b.saveScreenshot("postgres-down")

	check(t, server.Start())
	b.awaitText("h1", "Healthy") // so the pause has not happened
	b.awaitElement("#old:empty")
	b.ask("[data-action=trigger]")
	b.doubleClick("#confirm")
	b.awaitText("#question", "Requested")
	check(t, server.Crash())
	b.awaitText("#ask", "Requested", "cannot be read at the moment")

	check(t, server.Start())
	s.startCron(t, "report", succeed)
	b.awaitText("#ask", "Done", "The run has succeeded")
	b.awaitElement("#caution:empty")
	b.pressKeys(kb.Enter)
	b.awaitText("[data-job=report]", "idle")
	s.awaitJob(t, "report", "has run once", func(j jobs.Status) bool { return j.Counts == jobs.Counts{Succeeded: 1} && !j.Triggered })
}

func TestJobsPage_TheCommandAdvisesOnAMissingTable(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	_, url := openSQLite(t).serveCommand(t, "--table", "typo")
	openTab(t, url, 1280, 800).awaitText("#why", "that it has the lease table", "typo")
}

// The page can read a file that another process has locked for writing, so the job looks as if no replica had it.
func TestJobsPage_ALockedFileIsSuspectedBeforeARemovedJob(t *testing.T) {
	s, b := openActingPage(t)
	s.putIdleRecord(t, "report", jobrecord.Record{Next: newYear(time.Now().Year() - 1)})
	db, err := sql.Open("sqlite", strings.TrimPrefix(s.flags[1], "sqlite:")+"?_txlock=immediate&_pragma=busy_timeout(60000)")
	check(t, err)
	defer db.Close()
	lock, err := db.Begin()
	check(t, err)
	defer lock.Rollback()

	b.openJob("report")
	for _, place := range []string{"[data-job=report]", "#side"} {
		text := b.awaitText(place, "overdue", "Check that the store accepts writes", "forget")
		if strings.Index(text, "forget") < strings.Index(text, "store accepts writes") {
			t.Errorf("%s first advises to forget the job: %s", place, text)
		}
	}
}
