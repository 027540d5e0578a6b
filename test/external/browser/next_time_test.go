package browser

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobspage"
)

func TestPages_ShowNoNextTimeInThePast(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, statusPage := openSingleNode(t)
	year := func(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }
	pause := &jobrecord.Pause{Since: year(2019)}
	for name, record := range map[string]jobrecord.Record{
		"paused":       {Next: year(2020), Pause: pause},
		"paused-today": {Next: year(2100), Pause: pause},
		"late":         {Next: year(2020)},
		"punctual":     {Next: year(2100)},
	} {
		record.Schedule, record.Zone, record.EveryTime = "@yearly", "UTC", true
		putCronRecord(t, n, name, record)
	}
	allow := func(*http.Request, string, string) (string, error) { return "ann", nil }
	jobsPage := mount(t, jobspage.New(n, jobspage.Config{Authorize: allow, Logger: slog.New(slog.DiscardHandler)}))
	var b tab
	for _, url := range []string{statusPage, jobsPage} {
		b = openTab(t, url, 1280, 800)
		b.awaitText("#jobs", "paused-today", "late", "punctual")
		b.openJob("paused")
		if facts := b.awaitText("#side dl", "until it is resumed"); strings.Contains(facts, "Next time") || strings.Contains(facts, "Due since") {
			t.Errorf("%s shows a past time of a paused job: %s", url, facts)
		}
		b.openJob("paused-today")
		b.awaitText("#side dl", "Next time 2100-01-01 00:00:00 UTC, during the pause")
		b.openJob("punctual")
		b.awaitText("#side dl", "Next time 2100-01-01 00:00:00 UTC")
		b.openJob("late")
		b.awaitText("#side dl", "Due since 2020-01-01 00:00:00 UTC")
	}
	b.ask("[data-action=pause]", "from now")
	if question := b.text("#ask"); strings.Contains(question, "next time") {
		t.Errorf("the question names a next time of a late job: %s", question)
	}
}
