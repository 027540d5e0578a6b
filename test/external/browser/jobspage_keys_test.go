package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobweb"
	"github.com/raftlease/raftlease/jobs"
)

// putLongHistory writes a job with ten unfinished years that are not adjacent, and with more runs than its record keeps.
func (s backend) putLongHistory(t *testing.T, name string) {
	record := jobrecord.Record{Next: newYear(2100), Dropped: 3}
	for i := range 10 {
		at := newYear(2000 + 2*i)
		record.Unfinished = append(record.Unfinished, jobs.Range{From: at, Through: at, Times: 1, Schedule: "@yearly", Zone: "UTC"})
	}
	for i := range jobrecord.MaxRecent + 5 {
		at := newYear(2020).Add(time.Duration(i) * time.Hour)
		record.Add(jobs.Result{Outcome: jobs.OutcomeSucceeded, ScheduledAt: at, Started: at, Ended: at, Attempt: 1, Token: uint64(i + 1)})
	}
	s.putIdleRecord(t, name, record)
}

func TestJobsPage_TheKeyboardDoesEverything(t *testing.T) {
	s, b := openActingPage(t)
	s.putLongHistory(t, "invoices")
	for i := range 20 {
		s.putIdleRecord(t, fmt.Sprintf("report/%02d", i), jobrecord.Record{Next: newYear(2100)})
	}
	b.awaitText("#sets", "All 21")
	for _, width := range []int64{1440, 900, 390} {
		b.resize(width, 600)
		b.pressKeys("/" + kb.ArrowDown + kb.Enter)
		b.awaitElement("#side:focus")
		b.awaitText("#side", "invoices", "Recent runs")
		for _, step := range [][2]string{
			{kb.ArrowDown, "e.scrollTop > 0"}, {kb.PageDown, "e.scrollTop > 400"}, {kb.End, "e.scrollTop + e.clientHeight > e.scrollHeight - 2"},
		} {
			eventually(t, "a key scrolls the panel until "+step[1], func() bool {
				b.pressKeys(step[0]) // Chromium can ignore a key while it still draws or scrolls
				return b.eval("(e => "+step[1]+")(document.querySelector('#side'))") == "true"
			}, func() { t.Log("the focus is on", b.eval("document.activeElement.outerHTML.slice(0, 80)")) })
		}
		b.awaitValue("scrollY", "0")
		b.awaitValue("document.querySelector('main').inert", fmt.Sprint(width == 390))
		b.saveScreenshot(fmt.Sprint("keyboard-", width))
		b.pressKeys(kb.Escape)
		b.awaitElement("[data-job=invoices] button:focus")
	}

	// The panel's first controls are Close and Pause. The dialog's are the length of the pause, Back and the confirmation.
	b.pressKeys(kb.ArrowDown + kb.Enter)
	b.awaitText("#side", "report/00", "Recent runs")
	b.pressKeys(kb.Tab + kb.Tab + kb.Enter)
	b.awaitText("#ask[open]", "Pause report/00?")
	b.pressKeys(kb.Tab + kb.Enter)
	b.awaitText("#ask[open]", "Done", "Close")
	b.pressKeys(kb.Escape)
	b.awaitText("#side button:focus", "Resume")

	// The search is behind the panel.
	b.pressKeys("/invoices")
	b.awaitText("#jobs .row:only-child", "invoices")
	b.awaitElement("#side:not(.open)")
}

func TestJobsPage_EachListSaysHowManyAreMissing(t *testing.T) {
	s, b := openActingPage(t)
	s.putLongHistory(t, "invoices")
	for i := range jobweb.MaxJobs + 6 {
		s.putIdleRecord(t, fmt.Sprintf("report/%03d", i), jobrecord.Record{Next: newYear(2100)})
	}
	b.awaitText("#jobmore", "100 of 107 jobs; search to see the other 7.")
	b.openJob("invoices")
	b.awaitText("#side", "Unfinished times (13)", "3 dropped from this list", "The job's record no longer has 5 earlier runs.")
	b.eval("scrollTo(0, 1e5), document.querySelector('#side').scrollTop = 1e5")
	b.saveScreenshot("cut-lists")
	b.ask("> .actions [data-action=rerun]", "10 times", "and 6 more")
	b.pressKeys(kb.Escape)
	b.ask("> .actions [data-action=dismiss]", "all 13 unfinished times, of which 3 are not listed")
	b.pressKeys(kb.Escape)

	since := time.Now().AddDate(0, 0, -2).UTC().Truncate(time.Second)
	putCronRecord(t, s.Store, "meter", jobrecord.Record{
		Schedule: "@every 1s", Zone: "UTC", EveryTime: true, Next: since, Pause: &jobrecord.Pause{Since: since},
	})
	b.awaitText("[data-job=meter]", "At least 100 000 missed runs are waiting.")
}
