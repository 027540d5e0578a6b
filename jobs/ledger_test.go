package jobs_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

var (
	ledgerSeed  = flag.Uint64("ledger.seed", 1, "the first seed of TestLedger")
	ledgerSeeds = flag.Uint64("ledger.seeds", 10, "the number of seeds of TestLedger; a quarter of them with -short")
)

// A tenant is billed by period from its sign-up to its removal, while random events happen to it. Every row must be billed
// once, and once more for each backfill that covers it (G12). The test uses only the public API, and has its own arithmetic
// for schedules, so it cannot share a mistake with the rules. A seed fixes the events, but not which replica wins a run.
func TestLedger(t *testing.T) {
	seeds := *ledgerSeeds
	if testing.Short() {
		seeds = (seeds + 3) / 4
	}
	for seed := *ledgerSeed; seed < *ledgerSeed+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withService(t, func(_ *testing.T, s *service) {
				a := &account{service: s, random: rand.New(rand.NewPCG(seed, 0)), rows: map[int64]*ledgerRow{}}
				a.play(accountOpenings[seed%uint64(len(accountOpenings))])
				for _, i := range a.random.Perm(len(accountEvents))[:len(accountEvents)/2] {
					a.play(accountEvents[i])
					a.sleepUpTo(a.cycle.every / 2)
				}
				a.play(accountEvent{"removal", (*account).leave})
			})
		})
	}
}

const (
	accountJob     = "invoices/acme"
	accountTimeout = 50 * time.Minute
	rowInterval    = 10 * time.Minute // every scheduled time is a multiple of it

	// The odd nanoseconds keep a run from ending at the very moment of an event, which could repeat its work.
	billingTime = 5*time.Second + 137
)

// billingCycle is a schedule whose times are offset after each multiple of every, in UTC.
type billingCycle struct {
	expression    string
	every, offset time.Duration
}

// latest returns the last time that is not after t.
func (c billingCycle) latest(t time.Time) time.Time {
	return t.UTC().Add(-c.offset).Truncate(c.every).Add(c.offset)
}

func (c billingCycle) next() time.Time { return c.latest(time.Now()).Add(c.every) }

// ledgerRow counts how often the orders of one rowInterval were billed, and how often they may be in the end.
type ledgerRow struct{ billed, atLeast, atMost int }

// providerFault is how the payment provider treats a run. The zero value is a healthy provider.
type providerFault struct {
	err           error
	delay         time.Duration
	onlyRequested bool // scheduled runs are not affected
}

// account is one tenant with its ledger, and the replicas that bill it.
type account struct {
	*service
	random   *rand.Rand
	cycle    billingCycle
	options  jobs.Options
	signedUp time.Time
	live     []*replica

	books    sync.Mutex
	rows     map[int64]*ledgerRow // by Unix time
	fault    providerFault
	lateness time.Duration // the longest delay of a scheduled run since setFault
}

func (a *account) play(e accountEvent) {
	a.note("EVENT %s", e.name)
	e.happen(a)
}

func (a *account) note(format string, args ...any) {
	a.t.Logf("%s  %s", formatRowTime(time.Now()), fmt.Sprintf(format, args...))
}

func formatRowTime(t time.Time) string { return t.UTC().Format(time.Stamp) }

// bill is the job's function.
func (a *account) bill(ctx context.Context, run *jobs.Run) error {
	a.books.Lock()
	fault := a.fault
	if !run.Manual {
		a.lateness = max(a.lateness, time.Since(run.ScheduledAt))
		if fault.onlyRequested {
			fault = providerFault{}
		}
	}
	a.books.Unlock()
	if err := workFor(billingTime+fault.delay)(ctx, run); err != nil {
		return err
	}
	if fault.err == nil {
		a.note("billed %s to %s, manual: %t", formatRowTime(run.PeriodStart), formatRowTime(run.ScheduledAt), run.Manual)
		a.visitRows(run.PeriodStart, run.ScheduledAt, func(_ time.Time, r *ledgerRow) { r.billed++ })
	}
	return fault.err
}

// setFault changes the provider, and returns the worst lateness of a scheduled run under the previous one.
func (a *account) setFault(fault providerFault) time.Duration {
	a.books.Lock()
	defer a.books.Unlock()
	lateness := a.lateness
	a.fault, a.lateness = fault, 0
	return lateness
}

// visitRows calls visit for the rows with start <= time < end.
func (a *account) visitRows(start, end time.Time, visit func(time.Time, *ledgerRow)) {
	a.books.Lock()
	defer a.books.Unlock()
	for at := start.Add(rowInterval - 1).Truncate(rowInterval); at.Before(end); at = at.Add(rowInterval) {
		r := a.rows[at.Unix()]
		if r == nil {
			r = new(ledgerRow)
			a.rows[at.Unix()] = r
			if !at.Before(a.signedUp) {
				r.atLeast = 1
			}
			if at.After(a.signedUp.Add(-day)) { // the first period can begin one cycle before the sign-up
				r.atMost = 1
			}
		}
		visit(at, r)
	}
}

// audit checks that no row was billed too often, and that none before end is missing.
func (a *account) audit(end time.Time) {
	var wrong []string
	a.visitRows(a.signedUp.Add(-10*day), time.Now(), func(at time.Time, r *ledgerRow) {
		if r.billed > r.atMost || (r.billed < r.atLeast && at.Before(end)) {
			wrong = append(wrong, fmt.Sprintf("%s %+v", formatRowTime(at), *r))
		}
	})
	if len(wrong) > 0 {
		a.t.Fatalf("%d rows are wrong, from %s through %s", len(wrong), wrong[0], wrong[len(wrong)-1])
	}
}

func (a *account) sleepUpTo(d time.Duration) {
	time.Sleep(time.Duration(a.random.Int64N(int64(d/time.Second))) * time.Second)
}

// await checks the job's status at every interval, until it meets the condition.
func (a *account) await(what string, interval time.Duration, condition func(jobs.Status) bool) {
	for range 2000 {
		synctest.Wait()
		if condition(a.status(accountJob)) {
			return
		}
		time.Sleep(interval)
	}
	a.t.Fatalf("the job is never %s: %+v", what, a.status(accountJob))
}

// awaitRest waits until the job has done all that it does without an operator.
func (a *account) awaitRest() {
	time.Sleep(a.options.Jitter + time.Minute)
	a.await("at rest", 7*time.Minute, func(s jobs.Status) bool {
		return s.Current == nil && len(s.Owed) == 0 && s.RetryAt.IsZero() && !s.Triggered &&
			!slices.ContainsFunc(s.Unfinished, jobs.Range.IsRequested)
	})
}

// repair follows the runbook, after which nothing may be unfinished or overdue.
func (a *account) repair() {
	a.awaitRest()
	_, err := jobs.RerunUnfinished(a.t.Context(), a.store, accountJob, time.Time{}, time.Time{})
	a.must(err)
	a.awaitRest()
	if s := a.status(accountJob); len(s.Unfinished) > 0 || slices.Contains(s.Problems, jobs.StateOverdue) {
		a.t.Fatalf("after the repair, the job has the problems %q and the unfinished times %v", s.Problems, s.Unfinished)
	}
	a.audit(time.Time{})
}

// closeBooks waits for the next scheduled time, and checks that every row before it is billed after a repair.
func (a *account) closeBooks() {
	end := a.cycle.next()
	time.Sleep(time.Until(end))
	a.repair()
	a.audit(end)
}

func (a *account) addReplica() {
	a.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron(accountJob, a.cycle.expression, a.bill, a.options) })
	a.live = append(a.live, a.replicas[len(a.replicas)-1])
}
