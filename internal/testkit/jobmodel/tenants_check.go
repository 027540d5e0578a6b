package jobmodel

import (
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// checkSettled checks that the listed jobs are those of the table, that none needs attention, and that exactly their
// loops and shards are running.
func (w *tenants) checkSettled() {
	w.note("the records are checked")
	listed := map[string]definition{}
	for _, s := range listJobs(w.t, w.store, tenantPrefix) {
		listed[s.Name] = definitionOf(s)
		if needsAttention(s) {
			w.t.Errorf("at %v, %s is %s: %+v", time.Now(), s.Name, s.State, s)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !maps.Equal(listed, w.table) {
		w.t.Errorf("at %v, the jobs are %v, want %v", time.Now(), listed, w.table)
	}
	running, want := map[string]int{}, map[string]int{}
	for _, c := range w.calls {
		if c.end.IsZero() && c.definition.kind != jobstatus.KindCron {
			running[c.job]++
		}
	}
	for name, d := range w.table {
		if d.kind != jobstatus.KindCron {
			want[name] = max(d.shards, 1)
		}
	}
	if !maps.Equal(running, want) {
		w.t.Errorf("at %v, the running loops and shards are %v, want %v", time.Now(), running, want)
	}
}

// checkNoData checks that the removed jobs have left nothing in the store.
func (w *tenants) checkNoData() {
	leases, err := w.store.List(w.t.Context(), "")
	if err != nil {
		w.t.Error(err)
	}
	for _, l := range leases {
		if l.Held() || len(l.Data) > 0 {
			w.t.Errorf("the lease %s is left, with the owner %q and the data %.60q", l.Name, l.Owner, l.Data)
		}
	}
}

// checkCalls checks that no scheduled time ran twice, that each is a time of the caller's schedule, and that calls
// which need the same lease did not overlap.
func (w *tenants) checkCalls() {
	for i, c := range w.calls {
		cron := c.definition.kind == jobstatus.KindCron
		if cron && !c.scheduledAt.Truncate(periods[c.definition.schedule]).Equal(c.scheduledAt) {
			w.t.Errorf("%s ran for %v, which is no time of %q", c.job, c.scheduledAt, c.definition.schedule)
		}
		for _, earlier := range w.calls[:i] {
			if earlier.job != c.job {
				continue
			}
			if cron && earlier.scheduledAt.Equal(c.scheduledAt) {
				w.t.Errorf("%s ran twice for %v, on %s and %s", c.job, c.scheduledAt, earlier.follower.name, c.follower.name)
			}
			sameLease := (earlier.definition.shards > 0) == (c.definition.shards > 0) && earlier.shard == c.shard
			if sameLease && earlier.end.After(c.start) && !earlier.follower.dead.Load() {
				w.t.Errorf("the calls %+v and %+v overlap", *earlier, *c)
			}
		}
	}
}

// checkProgress checks that each scheduled time of a replica's cron job ran, unless another replica had a different
// definition, or a fault or a change was near. So a job runs from its first addition to its last removal.
func (w *tenants) checkProgress() {
	const margin = 2 * ttl
	checked := 0
	for _, r := range w.registrations {
		if r.definition.kind != jobstatus.KindCron {
			continue
		}
		for _, t := range (epoch{periods[r.definition.schedule], r.from.Add(time.Second), r.until.Add(-margin)}).scheduledTimes() {
			near := func(from, until time.Time) bool { return within(t, from.Add(-margin), until.Add(margin)) }
			disputed := slices.ContainsFunc(w.registrations, func(other *registration) bool {
				return other.job == r.job && other.definition != r.definition && near(other.from, other.until)
			})
			if disputed || slices.ContainsFunc(w.faults, func(f interval) bool { return near(f.from, f.until) }) {
				continue
			}
			checked++
			if !slices.ContainsFunc(w.calls, func(c *tenantCall) bool { return c.job == r.job && c.scheduledAt.Equal(t) }) {
				w.t.Errorf("%s did not run for %v, although %s had it as %v", r.job, t, r.follower.name, r.definition)
			}
		}
	}
	w.t.Logf("%d registrations, %d calls, %d scheduled times checked", len(w.registrations), len(w.calls), checked)
}
