package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/jobs/jobspage"
)

func registerLongJobs(runner *jobs.Runner) {
	for _, name := range []string{"poller", "outbox", "indexer", "billing", "mailer", "cleaner", "sweeper", "watcher"} {
		runner.Loop(name, idle)
	}
	runner.Shards("mail", 2, idle)
	runner.Cron("report", "@yearly", succeed)
}

// wantOldData checks a phone's page that shows the jobs of registerLongJobs, but has no current data about them.
func (b tab) wantOldData(name, headline string) {
	b.Helper()
	wantNoticeInView := func(view string) {
		b.Helper()
		b.resize(390, 600)
		b.awaitText("#old", headline, "may be out of date")
		b.eval("(scrollTo(0, 1e4), document.querySelector('#side').scrollTop = 1e4)")
		b.awaitValue(`(e => { const box = e.getBoundingClientRect(); return e.contains(document.elementFromPoint(195, box.top + 5)) && box.bottom <= innerHeight })(document.querySelector('#old'))`, "true")
		b.saveScreenshot(name + "-" + view)
	}
	b.awaitText("#jobs", "poller unknown", "mail unknown", "report unknown")
	b.wantNoText("#jobrows", pods[0], "of 2 shards", "in ")
	wantNoticeInView("list")
	b.openJob("poller")
	wantNoticeInView("panel")
	if got := b.eval("document.querySelector('#jobrows').textContent + document.querySelector('#side').textContent"); strings.Contains(got, "running") {
		b.Errorf("the page still says that a job is running: %s", got)
	}
	b.resize(1280, 800)
	b.saveScreenshot(name + "-wide")
}

func TestPages_WithoutAQuorumNothingIsRunning(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	c := startCluster(t, pods...)
	startRunner(t, c.client, pods[0], registerLongJobs)
	status, jobsPage := openTab(t, "http://"+c.pageAddrs[pods[0]], 390, 600), openTab(t, mount(t, newActingPage(c.client)), 390, 600)
	for _, b := range []tab{status, jobsPage} {
		b.awaitText("#jobs", "poller running", "mail running", "report idle")
	}
	c.nodes.Kill(pods[1])
	c.nodes.Kill(pods[2])
	status.wantOldData("no-quorum", "Unavailable: no")
	jobsPage.wantOldData("no-store", " store")

	c.start(pods[1])
	for _, b := range []tab{status, jobsPage} {
		b.awaitText("#jobs", "poller running")
		b.awaitElement("#old:empty")
	}
}

// testOutage opens the page while the store is down. A middleware names a status page only for a cluster.
func (s backend) testOutage(t *testing.T) {
	advice, link, wantLink := "Check that the database is running", `<javascript:alert(1)>; rel="status"`, "undefined"
	if s.flags[0] == "--addr" {
		advice, link, wantLink = "Check that a majority of the nodes are running", `</logo>; rel="icon", </leases/>; rel="status"`, "/leases/"
	}
	page := jobspage.New(s.Store, jobspage.Config{Timeout: time.Second})
	url := mount(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Link", link)
		page.ServeHTTP(w, r)
	}))
	s.stop()
	began := time.Now()
	b := openTab(t, url, 1280, 800)
	b.awaitText("header", "The store is unreachable", "No job runs", advice)
	b.awaitText("#why .cause", "list jobs: ")
	b.awaitValue(`document.querySelector('#why a')?.pathname`, wantLink)
	b.checkLayout("outage")

	// The axis shows the last hour, in the browser's zone.
	ticks := b.awaitText("#ticks .tick", "now")
	isInLastHour := b.eval(fmt.Sprintf(`Array.from({length: 70}, (_, i) => new Date(%d + (10 - i) * 6e4).toLocaleTimeString('en-GB').slice(0, 5)).includes(%q)`,
		began.UnixMilli(), strings.Fields(ticks)[1]))
	if isInLastHour != "true" {
		t.Errorf("at %v the axis has the times %q", began, ticks)
	}
}

func TestPage_WhenOnlyThePollOfJobsFailsNothingIsRunning(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, _ := openSingleNode(t)
	startRunner(t, n, pods[0], registerLongJobs)
	for name, fault := range map[string]http.HandlerFunc{
		"refused": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"error":"log in"}`, http.StatusUnauthorized)
		},
		"silent": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	} {
		t.Run(name, func(t *testing.T) {
			var fails atomic.Bool
			page := n.StatusPage()
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/jobs" && fails.Load() {
					fault(w, r)
				} else {
					page.ServeHTTP(w, r)
				}
			}))
			t.Cleanup(s.Close)
			t.Cleanup(s.CloseClientConnections)
			b := openTab(t, s.URL, 390, 600)
			b.awaitText("#jobs", "poller running", "mail running")
			fails.Store(true)
			b.awaitText("h1", "The jobs cannot be read")
			b.wantOldData("poll-"+name, "The jobs cannot be read")
			fails.Store(false)
			b.awaitText("#jobs", "poller running")
			b.awaitElement("#old:empty")
		})
	}
}
