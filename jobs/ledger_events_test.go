package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// This file has the events of TestLedger. An event leaves unfinished times to later ones, so that they meet.

type accountEvent struct {
	name   string
	happen func(*account)
}

// accountOpenings are the ways in which a tenant starts.
var accountOpenings = []accountEvent{
	{"an unchanged first schedule", func(a *account) {
		a.signUp(a.drawCycle())
		a.wantBilledSince(a.cycle.latest(a.signedUp))
		a.closeBooks()
	}},
	{"changes before the first run", func(a *account) {
		a.signUp(a.drawCycle())
		a.changeBeforeNextTime()
		a.changeBeforeNextTime()
	}},
	{"a change after the first backfill", func(a *account) {
		a.signUp(a.drawCycle())
		a.backfillHistory(time.Now())
		a.changeBeforeNextTime()
	}},
	{"a corrected @yearly", func(a *account) {
		a.signUp(billingCycle{expression: "@yearly"})
		a.sleepUpTo(2 * day)
		a.changeSchedule()
	}},
	{"a change before the first backfill", func(a *account) {
		a.signUp(a.drawCycle())
		a.changeSchedule()
		a.backfillHistory(a.signedUp.Add(-a.options.Jitter))
	}},
	{"a canceled backfill into the first period", func(a *account) {
		a.signUp(billingCycle{expression: "@yearly"})
		time.Sleep(7 * day)
		a.changeSchedule()
		a.requestBackfill(time.Now().Add(-time.Hour))
		a.must(jobs.Cancel(a.t.Context(), a.store, accountJob))
	}},
	{"many changes and triggers before the first run", func(a *account) {
		a.signUp(billingCycle{expression: "@yearly"})
		for i := range 10 {
			time.Sleep(time.Hour + 123*time.Millisecond)
			a.cycle.expression = fmt.Sprintf("0 %d 1 1 *", i)
			a.setJob()
			a.must(jobs.Trigger(a.t.Context(), a.store, accountJob))
		}
		a.changeSchedule()
	}},
}

var accountEvents = []accountEvent{
	{"a change of schedule", (*account).changeSchedule},
	{"a rollout during the jitter", (*account).rollOutDuringJitter},
	{"a crash during a run", (*account).crash},
	{"an outage of all replicas", (*account).stopEverything},
	{"bad nights", (*account).failRuns},
	{"a pause beyond CatchUp", (*account).pause},
	{"triggers that fill the history between two changes", (*account).fillHistory},
	{"a suspension around a scheduled time", (*account).suspend},
	{"a shard with a permanent error", (*account).failShard},
	{"a pause during a backfill", (*account).pauseBackfill},
	{"a slow backfill", (*account).backfillSlowly},
	{"a backfill of bad nights after a change", (*account).backfillBadNights},
	{"a canceled backfill", (*account).cancelBackfill},
	{"a dismissed backfill", (*account).dismissBackfill},
}

var errProviderDown = errors.New("the provider is down")

func (a *account) drawCycle() billingCycle {
	hour, minute := a.random.IntN(24), 10*a.random.IntN(6)
	offset := time.Duration(60*hour+minute) * time.Minute
	c := []billingCycle{
		{fmt.Sprintf("%d * * * *", minute), time.Hour, offset},
		{fmt.Sprintf("%d %d-23/6 * * *", minute, hour%6), 6 * time.Hour, offset},
		{fmt.Sprintf("%d %d * * *", minute, hour), day, offset},
		{fmt.Sprintf("CRON_TZ=Asia/Tokyo %d %d * * *", minute, hour), day, offset - 9*time.Hour},
	}[a.random.IntN(4)]
	a.note("the schedule is %s", c.expression)
	return c
}

// signUp starts the job in March, so that the period of @yearly has begun long before. No time is due within five minutes.
func (a *account) signUp(c billingCycle) {
	sleepUntil(60*day + time.Duration(a.random.IntN(144))*rowInterval + time.Minute)
	a.cycle, a.signedUp, a.config.TTL = c, time.Now(), 5*time.Minute
	a.options = jobs.Options{
		EveryTime: true, CatchUp: 30 * time.Hour, Jitter: time.Duration(a.random.IntN(2)) * 20 * time.Minute,
		Attempts: 4, Backoff: time.Minute, MaxBackoff: 15 * time.Minute, Timeout: accountTimeout, Restartable: true,
	}
	a.note("signed up with a jitter of %v", a.options.Jitter)
	a.addReplica()
	a.addReplica()
}

func (a *account) wantBilledSince(start time.Time) {
	a.visitRows(start, a.signedUp, func(_ time.Time, r *ledgerRow) { r.atLeast, r.atMost = 1, 1 })
}

// backfillHistory bills periods before the sign-up. No gap may follow them.
func (a *account) backfillHistory(limit time.Time) {
	from, _ := a.requestBackfill(limit)
	a.wantBilledSince(from.Add(-a.cycle.every))
}

// requestBackfill requests the last few times up to limit, and returns the first and the last.
func (a *account) requestBackfill(limit time.Time) (from, through time.Time) {
	want := 2 + a.random.IntN(5)
	through = a.cycle.latest(limit)
	from = through.Add(-time.Duration(want-1) * a.cycle.every)
	a.note("backfill from %s through %s", formatRowTime(from), formatRowTime(through))
	times, err := jobs.RerunRange(a.t.Context(), a.store, accountJob, from, through)
	if times != want || err != nil {
		a.t.Fatalf("the backfill has %d times and the error %v, want %d", times, err, want)
	}
	return from, through
}

// backfillRecentTimes is requestBackfill for times whose jitter has passed.
func (a *account) backfillRecentTimes() (from, through time.Time) {
	return a.requestBackfill(time.Now().Add(-a.options.Jitter - time.Minute))
}

// billAgain requests a backfill that must bill each of its rows once more. No time may be unfinished.
func (a *account) billAgain() (end time.Time) {
	from, through := a.backfillRecentTimes()
	a.visitRows(from.Add(-a.cycle.every), through, func(_ time.Time, r *ledgerRow) {
		r.atLeast, r.atMost = max(r.atLeast, r.billed+1), r.atMost+1
	})
	return through
}

func (a *account) changeSchedule() {
	a.cycle = a.drawCycle()
	a.setJob()
}

// setJob lets the replicas learn of the job one after another.
func (a *account) setJob() {
	for _, r := range a.live {
		a.must(r.runner.SetCron(accountJob, a.cycle.expression, a.bill, a.options))
		time.Sleep(30 * time.Second)
	}
}

func (a *account) removeJob() {
	for _, r := range a.live {
		a.must(r.runner.Remove(a.t.Context(), accountJob))
	}
}

func (a *account) changeBeforeNextTime() {
	a.sleepUpTo(time.Until(a.cycle.next()) + time.Second)
	a.changeSchedule()
}

// rollOutDuringJitter moves the job to a slightly earlier time, while both times may still wait for their jitter.
func (a *account) rollOutDuringJitter() {
	at := a.cycle.next()
	time.Sleep(time.Until(at))
	a.sleepUpTo(3 * time.Minute)
	at = at.Add(-rowInterval)
	a.cycle = billingCycle{at.Format("4 15 * * *"), day, at.Sub(at.Truncate(day))}
	a.note("the schedule is %s", a.cycle.expression)
	for _, old := range a.live {
		a.addReplica()
		time.Sleep(45 * time.Second)
		old.stop()
		a.live = a.live[1:]
	}
	time.Sleep(time.Hour)
	if s := a.status(accountJob); slices.Contains(s.Problems, jobs.StateOverdue) {
		a.t.Fatalf("the job is overdue since %v", s.Next)
	}
}

func (a *account) crash() {
	time.Sleep(time.Until(a.cycle.next()))
	a.await("running", 4*time.Second, func(s jobs.Status) bool { return s.Current != nil })
	holder := a.holder(accountJob)
	holder.kill()
	a.live = slices.DeleteFunc(a.live, func(r *replica) bool { return r == holder })
	a.addReplica()
	time.Sleep(2 * a.config.TTL)
}

func (a *account) stopEverything() {
	a.stopAll()
	a.live = nil
	a.sleepUpTo(4 * a.cycle.every)
	if a.random.IntN(2) == 0 {
		a.cycle = a.drawCycle()
	}
	a.addReplica()
	a.addReplica()
}

func (a *account) failRuns() {
	a.setFault(providerFault{err: []error{errProviderDown, jobs.Permanent(errProviderDown)}[a.random.IntN(2)]})
	time.Sleep(2 * a.cycle.every)
	a.setFault(providerFault{})
}

// pause checks that the status shows every time of a pause, also those that CatchUp no longer covers.
func (a *account) pause() {
	a.must(jobs.Pause(a.t.Context(), a.store, accountJob, 0))
	first := a.cycle.next()
	time.Sleep(time.Until(first) + a.options.CatchUp + time.Hour)
	s := a.status(accountJob)
	for at := first; time.Since(at) > a.options.Jitter; at = at.Add(a.cycle.every) {
		if !slices.ContainsFunc(slices.Concat(s.Owed, s.Expired, s.Unfinished), func(g jobs.Range) bool { return g.Spans(at) }) {
			a.t.Fatalf("the status does not show the paused time %v: %+v", at, s)
		}
	}
	a.must(jobs.Resume(a.t.Context(), a.store, accountJob))
}

func (a *account) fillHistory() {
	a.changeSchedule()
	for range 9 {
		a.must(jobs.Trigger(a.t.Context(), a.store, accountJob))
		time.Sleep(time.Minute)
	}
	a.changeSchedule()
}

// suspend removes the job around one time. That period is not billed, and a warning must say so.
func (a *account) suspend() {
	a.closeBooks()
	at := a.cycle.latest(time.Now().Add(time.Minute)).Add(a.cycle.every)
	time.Sleep(time.Until(at) - time.Minute)
	a.removeJob()
	time.Sleep(2*time.Minute + a.options.Jitter)
	a.visitRows(at.Add(-a.cycle.every), at, func(_ time.Time, r *ledgerRow) { r.atLeast, r.atMost = 0, 0 })
	a.wantWarningAbout(at, a.setJob)
}

// leave checks the whole ledger, and then removes the job while it owes a time.
func (a *account) leave() {
	a.closeBooks()
	a.must(jobs.Pause(a.t.Context(), a.store, accountJob, 0))
	time.Sleep(time.Until(a.cycle.next()) + a.options.Jitter + time.Minute)
	a.wantWarningAbout(a.cycle.latest(time.Now()), a.removeJob)
}

// wantWarningAbout checks that action logs a warning that names the removal and the time.
func (a *account) wantWarningAbout(at time.Time, action func()) {
	a.mu.Lock()
	a.log.Reset()
	a.mu.Unlock()
	action()
	time.Sleep(time.Minute)
	a.mu.Lock()
	defer a.mu.Unlock()
	for line := range strings.Lines(a.log.String()) {
		_, warning, _ := strings.Cut(line, "level=WARN")
		if strings.Contains(warning, "removed") && strings.Contains(warning, at.Format("2006-01-02T15:04:05")) {
			return
		}
	}
	a.t.Fatalf("no warning names %v:\n%s", at, &a.log)
}

// failShard checks that a permanent error, like any other, causes at most one call per Backoff.
func (a *account) failShard() {
	const name, backoffs = "invoices/queue", 12
	var calls atomic.Int32
	r := a.live[0].runner
	a.must(r.SetShards(name, 1, func(context.Context, *jobs.Run) error {
		calls.Add(1)
		return jobs.Permanent(errProviderDown)
	}, jobs.Options{Backoff: 15 * time.Minute, MaxBackoff: time.Hour}))
	time.Sleep(backoffs * 15 * time.Minute)
	a.must(r.Remove(a.t.Context(), name))
	if n := calls.Load(); n == 0 || n > backoffs+1 {
		a.t.Fatalf("the shard was called %d times, want 1 to %d", n, backoffs+1)
	}
}

// pauseBackfill checks that a pause does not stop a backfill.
func (a *account) pauseBackfill() {
	a.closeBooks()
	end := a.billAgain()
	a.sleepUpTo(2 * billingTime)
	a.must(jobs.Pause(a.t.Context(), a.store, accountJob, time.Hour))
	time.Sleep(30 * time.Minute)
	a.audit(end)
	time.Sleep(30 * time.Minute)
}

// backfillSlowly lets the runs of a backfill nearly fill an hour, or time out. A due time may wait for one of them.
func (a *account) backfillSlowly() {
	a.repair()
	a.setFault(providerFault{delay: []time.Duration{accountTimeout - time.Minute, day}[a.random.IntN(2)], onlyRequested: true})
	a.billAgain()
	a.awaitRest()
	if lateness := a.setFault(providerFault{}); lateness > a.options.Jitter+accountTimeout+time.Minute {
		a.t.Fatalf("a due time waited %v for the backfill", lateness)
	}
	a.repair()
}

// backfillBadNights uses a backfill in place of the repair. Rows can then be billed twice, but none may be lost.
func (a *account) backfillBadNights() {
	a.failRuns()
	a.changeSchedule()
	a.awaitRest()
	from, through := a.backfillRecentTimes()
	a.visitRows(from.Add(-a.cycle.every), through, func(_ time.Time, r *ledgerRow) { r.atMost++ })
	a.awaitRest()
}

// cancelBackfill also dismisses the times that have failed, as the runbook asks, but only after their attempts could have run.
func (a *account) cancelBackfill() {
	a.withdrawBackfill(func(from, through time.Time) {
		a.must(jobs.Cancel(a.t.Context(), a.store, accountJob))
		a.setFault(providerFault{})
		a.awaitRest()
		_, err := jobs.DismissRange(a.t.Context(), a.store, accountJob, from, through)
		a.must(err)
	})
}

func (a *account) dismissBackfill() {
	a.withdrawBackfill(func(from, through time.Time) {
		a.await("between runs", time.Second, func(s jobs.Status) bool { return s.Current == nil })
		_, err := jobs.DismissRange(a.t.Context(), a.store, accountJob, from, through)
		a.must(err)
	})
}

// withdrawBackfill takes back a backfill whose runs fail. Neither its attempts nor the repair may bill a row.
// Its rows are billed beforehand, because the dismissal would give up the unbilled ones too.
func (a *account) withdrawBackfill(withdraw func(from, through time.Time)) {
	a.closeBooks()
	a.setFault(providerFault{err: errProviderDown, onlyRequested: true})
	from, through := a.backfillRecentTimes()
	a.sleepUpTo(90 * time.Second)
	withdraw(from, through)
	a.note("withdrawn")
	a.setFault(providerFault{})
	a.repair()
}
