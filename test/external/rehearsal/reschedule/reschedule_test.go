package reschedule

import (
	"os"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// schedules has the schedule of each tenant before and after the rollout. Seconds stand in for hours and days.
var schedules = map[string][2]string{
	"bill/later":    {"1/10 * * * * *", "4/10 * * * * *"},
	"bill/earlier":  {"9/10 * * * * *", "3/10 * * * * *"},
	"bill/rarer":    {"*/3 * * * * *", "*/12 * * * * *"},
	"bill/denser":   {"*/12 * * * * *", "*/3 * * * * *"},
	"bill/interval": {"@every 7s", "@every 5s"},
	"bill/zone":     {"*/6 * * * * *", "CRON_TZ=Asia/Kathmandu 2/6 * * * * *"},
	"bill/paused":   {"*/5 * * * * *", "2/5 * * * * *"},
	"bill/same":     {"*/4 * * * * *", "*/4 * * * * *"},
}

const newTenant = "bill/new"

// Tenants change their schedules in a rollout, during which the payment provider is down and one tenant is paused. A new
// tenant is backfilled through a second rollout. After the runbook's repair, every row has been billed exactly once,
// including those that commit late.
func TestPeriods_BillEveryRowOnce(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *service) {
		before, after := release{Tenants: map[string]string{}}, release{Tenants: map[string]string{newTenant: "*/4 * * * * *"}}
		for name, pair := range schedules {
			before.Tenants[name], after.Tenants[name] = pair[0], pair[1]
		}
		s.deploy(before, 0, 1, 2)
		s.Await("the first runs", "bill/", len(schedules), func(job jobs.Status) bool { return job.LastSuccess != nil })
		firstRows := map[string]int64{}
		for name := range schedules {
			firstRows[name] = s.handled.Items(name)[0]
		}

		s.Jobs("Paused", "pause", "bill/paused")
		if err := os.WriteFile(s.outageFile(), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			s.deploy(after, i)
			deployed := time.Now() // the two releases run side by side for several of their times
			s.Await("two more times", "bill/same", 1, func(job jobs.Status) bool { return job.Next.Sub(deployed) > 8*time.Second })
		}
		s.Await("the failures", "bill/", len(schedules), func(job jobs.Status) bool { return job.Counts.Failed > 0 })
		if err := os.Remove(s.outageFile()); err != nil {
			t.Fatal(err)
		}
		s.Jobs("missed runs will be made up", "resume", "bill/paused")

		firstRows[newTenant] = s.backfill(newTenant, after)
		s.repair(len(after.Tenants), firstRows)
	})
}

// backfill requests the two minutes before a tenant's first period, and deploys a release while they run. It returns the
// first row that the tenant must then bill.
func (s *service) backfill(tenant string, version release) (firstRow int64) {
	const period = 4 * time.Second
	joined := createdAt(s.handled.Items(tenant)[0]).Add(margin)
	from := joined.Add(period - 2*time.Minute)
	request := []string{"rerun", tenant, "--from", from.Format(time.RFC3339), "--through", joined.Format(time.RFC3339)}
	s.Jobs("(30 times)", append(request, "--dry-run")...)
	s.Jobs("(30 times)", request...)
	for i := range 3 {
		s.deploy(version, i)
	}
	return rowAt(from.Add(-period))
}

// repair follows "After a bad night" in docs/operations/jobs.md, stops the service, and checks the rows of all n tenants.
func (s *service) repair(n int, firstRows map[string]int64) {
	end := time.Now()
	s.Await("a run after the repair began", "bill/", n, func(job jobs.Status) bool {
		return job.LastSuccess != nil && job.LastSuccess.ScheduledAt.After(end)
	})
	s.Jobs("would act on", "rerun", "--prefix", "bill/", "--unfinished", "--dry-run")
	s.Jobs("Requested a rerun", "rerun", "--prefix", "bill/", "--unfinished")
	eventually(s.T, "the runbook's last check", func() bool { return len(s.List("bill/", "--state", "failed,skipped,unfinished,owed")) == 0 },
		func() { s.T.Logf("%s", s.Jobs("", "list")) })
	s.Await("the last runs", "bill/", n, func(job jobs.Status) bool {
		return job.Current == nil || (job.Current.ScheduledAt.After(end) && !job.Current.Manual)
	})
	s.StopAll()
	total := 0
	for name, first := range firstRows {
		s.wantOnce(name, first, rowAt(end)-1)
		total += len(s.handled.Items(name))
	}
	s.T.Logf("%d tenants have billed %d rows", n, total)
}

// A restartable job keeps one cursor for all its runs. An operator pauses it, deploys, triggers it and resumes it. The
// restart of the interrupted run must not rewind the cursor.
func TestCursor_SurvivesPauseDeployTriggerResume(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *service) {
		const interruptedAt = 20
		s.deploy(release{Export: true, ExportStop: interruptedAt}, 0, 1, 2)
		eventually(t, "the export is in progress", func() bool { return len(s.handled.Items("export")) == interruptedAt })
		s.Jobs("Paused", "pause", "export")
		for i := range 3 {
			s.deploy(release{Export: true}, i)
		}
		s.Await("the restart waits", "export", 1, func(job jobs.Status) bool { return job.Restarting })
		s.Jobs("finishes first", "trigger", "export")
		s.Await("the restart and the trigger", "export", 1, func(job jobs.Status) bool { return job.Counts.Succeeded == 2 })
		s.Jobs("Resumed", "resume", "export")
		s.Await("the next time", "export", 1, func(job jobs.Status) bool { return job.Counts.Succeeded > 2 })
		s.StopAll()
		s.wantOnce("export", 1, exportRows)
	})
}
