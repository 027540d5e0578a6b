package browser

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// onBothPages runs test for the status page of a node with the given jobs, and for the jobs page of another.
func onBothPages(t *testing.T, register func(*jobs.Runner), test func(t *testing.T, store jobs.Store, url string)) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	for _, page := range []string{"status", "jobs"} {
		t.Run(page, func(t *testing.T) {
			n, url := openSingleNode(t)
			if page == "jobs" {
				url = mount(t, newActingPage(n))
			}
			startRunner(t, n, pods[0], register)
			test(t, n, url)
		})
	}
}

// awaitValue waits until a JavaScript expression has the given value.
func (b tab) awaitValue(expression, want string) {
	b.Helper()
	var got string
	eventually(b, expression+" is "+want, func() bool {
		got = b.eval(expression)
		return got == want
	}, func() { b.Log(got) })
}

func TestPages_AJobAndASearchHaveAnAddress(t *testing.T) {
	const name = "mail/a&b #1+ü%"
	onBothPages(t, func(runner *jobs.Runner) {
		for _, name := range []string{name, "mail/digest", "report"} {
			runner.Cron(name, "@yearly", succeed)
		}
	}, func(t *testing.T, _ jobs.Store, url string) {
		b := openTab(t, url, 390, 800)
		b.awaitText("#jobs", name, "mail/digest", "report")
		b.pressKeys("/mail")
		b.openJob("mail/digest")
		b.awaitValue("location.hash", "#q=mail&job=mail/digest")
		b.openJob(name)

		b.do(chromedp.Reload())
		shared := openTab(t, b.eval("location.href"), 1280, 800)
		for _, b := range []tab{b, shared} {
			b.awaitText("#side.open", name, "Recent runs")
			b.awaitText("#sets", "2 of 3")
			b.awaitValue("document.querySelector('#q').value", "mail")
		}

		b.eval("history.back()")
		b.awaitElement("#side:not(.open)")
		b.awaitValue("location.hash", "#q=mail")
		b.eval("history.forward()")
		b.awaitText("#side.open", name)

		shared.pressKeys(kb.Escape + "/" + kb.Escape)
		shared.awaitValue("location.hash", "")
		shared.eval("location.hash = 'job=gone&only=feed'")
		shared.awaitText("#side.open", "gone", "The store does not have this job.")
		shared.awaitText("#jobs", "report")
	})
}

// A bookmark or a wall display may have the login in its URL.
func TestPages_WorkWithALoginInTheURL(t *testing.T) {
	onBothPages(t, func(runner *jobs.Runner) { runner.Cron("report", "@yearly", succeed) }, func(t *testing.T, _ jobs.Store, url string) {
		b := openTab(t, strings.Replace(url, "://", "://admin:secret@", 1), 1280, 800)
		b.awaitText("#jobs", "report")
		b.openJob("report")
		b.awaitValue("location.hash", "#job=report")
	})
}

func TestPage_ALeaseAndTheEventsHaveAnAddress(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	acquire(t, n, "orders/7", "worker/1")
	b := openTab(t, url, 390, 800)
	b.awaitText("#r0", "orders/7")
	b.eval("document.querySelector('#r0').click()")
	b.awaitValue("location.hash", "#lease=orders/7")
	b.do(chromedp.Reload())
	b.awaitText("#side.open", "orders/7", "Holder worker/1")
	b.eval("history.back()")
	b.awaitElement("#side:not(.open)")

	b.eval("document.querySelector('#last').click()")
	b.awaitText("#side.open", "Events")
	b.eval("history.back()")
	b.awaitElement("#side:not(.open)")

	b.eval("location.hash = 'lease=orders/8'")
	b.awaitText("#side.open", "orders/8", "This lease is free")
}

func TestPages_ASearchIgnoresAccents(t *testing.T) {
	onBothPages(t, func(runner *jobs.Runner) {
		for _, name := range []string{"Zürich/café", "zurich/tea", "bern", "Łódź", "Straße", "ΛΟΓΑΡΙΑΣΜΟΣ"} {
			runner.Cron(name, "@yearly", succeed)
		}
	}, func(t *testing.T, _ jobs.Store, url string) {
		for query, want := range map[string]string{
			"zurich": "Zürich/café\nzurich/tea", "ZÜRICH/T": "zurich/tea", "cafe\u0301": "Zürich/café", "lodz": "Łódź", "strasse": "Straße",
			"λογαριασμός": "ΛΟΓΑΡΙΑΣΜΟΣ",
		} {
			t.Run(query, func(t *testing.T) { // closes its tab, because a browser opens only six connections to a server
				b := openTab(t, url+"#q="+query, 1280, 800)
				eventually(t, query+" finds "+want, func() bool { return b.text("#jobs .jn") == want })
			})
		}
	})
	t.Run("leases", func(t *testing.T) {
		n, url := openSingleNode(t)
		acquire(t, n, "Genève/Łódź/Straße/ΛΟΓΑΡΙΑΣΜΟΣ", "Jose\u0301/1")
		acquire(t, n, "bern", "worker/1")
		for _, query := range []string{"geneve", "josé", "lodz", "strasse", "λογαριασμός"} {
			openTab(t, url+"#q="+query, 1280, 800).awaitText("#rows .row:only-child", "Genève")
		}
	})
}

// awaitJobs waits until the list has exactly these jobs.
func (b tab) awaitJobs(names ...string) {
	b.Helper()
	b.awaitValue(`[...document.querySelectorAll('#jobs .jn')].map(e => e.innerText)`, strings.Join(names, ","))
}

func TestPages_ASearchMatchesEachWord(t *testing.T) {
	s, onEach := openBothPages(t)
	for _, name := range []string{"bill/Łódź", "bill/Oslo"} {
		s.startCron(t, name, fail)
		check(t, jobs.Trigger(t.Context(), s.Store, name))
	}
	s.startCron(t, "report/Łódź", succeed)
	for _, name := range []string{"sync/Łódź", "sync/Oslo"} {
		_ = lease.Run(t.Context(), s.Store, lease.Job{Name: name, Logger: slog.New(slog.DiscardHandler)}, func(context.Context, lease.Grant) error {
			return errors.New("no route")
		})
	}
	check(t, lease.Run(t.Context(), s.Store, lease.Job{Name: "copy/Łódź"}, func(context.Context, lease.Grant) error { return nil }))
	onEach(func(b tab) {
		search := func(query string, want ...string) {
			b.Helper()
			b.pressKeys("/" + kb.Escape + "/" + query)
			b.awaitJobs(want...)
		}
		search("Failed", "bill/Oslo", "bill/Łódź")
		search("idl lodz", "report/Łódź")
		search("ailed")
		search("oslo  down provid", "bill/Oslo")
		search("fail lodz", "bill/Łódź")
		if b.page() == "status" {
			b.awaitText("#rows .row:only-child", "sync/Łódź")
		}
	})
}

func TestPages_TheFocusStaysOnItsJob(t *testing.T) {
	names := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "last-row", "z"} // the status page first shows 12
	onBothPages(t, func(runner *jobs.Runner) {
		for _, name := range names {
			runner.Cron(name, "@yearly", succeed)
		}
	}, func(t *testing.T, store jobs.Store, url string) {
		b := openTab(t, url, 1280, 900)
		b.awaitText("#sets", "All 13")
		b.eval("document.querySelector('[data-job=last-row] button').focus()")
		check(t, jobs.Pause(t.Context(), store, "z", 0))
		b.awaitText("#jobs .row:first-child", "z paused")
		b.pressKeys(kb.Enter)
		b.awaitText("#side h2", "last-row")
	})
}
