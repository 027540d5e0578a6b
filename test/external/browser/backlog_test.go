package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

// A backfill that has just been requested is no problem yet.
func TestPages_AreNotHealthyWhileMissedRunsWait(t *testing.T) {
	s, onEach := openBothPages(t)
	putCronRecord(t, s.Store, "usage", jobrecord.Record{
		Schedule: "@yearly", Zone: "UTC", Next: newYear(2100),
		Backfill: []jobs.Range{{From: newYear(2020), Through: newYear(2022), Times: 3, Rerun: time.Now().Add(time.Hour)}},
	})
	onEach(func(b tab) {
		b.awaitText("h1", "3 missed runs are waiting")
		b.awaitElement("#mark.warn")
		b.wantNoText("#sets", "Need attention")
	})
}

// Neither a pause of a few jobs nor a warning about a few leases would cost the green tick.
func TestPages_OtherNewsDoesNotHideUnfinishedTimes(t *testing.T) {
	s, onEach := openBothPages(t)
	for i := range 100 {
		putCronRecord(t, s.Store, fmt.Sprint("tenant/", i), jobrecord.Record{})
	}
	putCronRecord(t, s.Store, "paused", jobrecord.Record{Pause: &jobrecord.Pause{Since: newYear(2020)}})
	putCronRecord(t, s.Store, "report", jobrecord.Record{Dropped: 1})
	onEach(func(b tab) {
		b.awaitText("header", "1 job is paused", "1 job has unfinished times.")
		if b.page() == "status" {
			_, err := s.Acquire(b.Context(), "abandoned", "web-1", time.Second)
			check(b, err)
			b.awaitText("header", "abandoned has lost its holder", "1 job has unfinished times.")
		}
		b.awaitElement("#mark.warn")
	})
}

func TestPages_ARunShowsHowLongItHasLasted(t *testing.T) {
	s, onEach := openBothPages(t)
	started := time.Now().Add(-5 * time.Hour)
	for name, pause := range map[string]*jobrecord.Pause{"export": nil, "paused": {Since: started.Add(time.Minute)}} {
		g, err := s.Acquire(t.Context(), name, "web-1", time.Hour)
		check(t, err)
		putCronRecord(t, s.Store, name, jobrecord.Record{Current: &jobs.Result{ScheduledAt: started, Started: started, Token: g.Token}, Pause: pause})
	}
	startRunner(t, s.Store, pods[0], func(r *jobs.Runner) { r.Loop("poller", idle) })
	onEach(func(b tab) {
		for _, name := range []string{"export", "paused"} {
			b.awaitText("[data-job="+name+"]", "web-1 running for 5 h")
			b.openJob(name)
			b.awaitText("#side dl", "Running for 5 h")
		}
		b.checkLayout("lasted")

		// The time advances, and the rest of the panel stays, so that its text can be selected.
		b.openJob("poller")
		before := b.awaitText("#lasted", " ")
		b.eval(`document.querySelector('#side dl').id = 'kept'`)
		eventually(b, "the time advances", func() bool { return b.text("#lasted") != before })
		b.awaitElement("#kept")
	})
}
