package periods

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
// tenant is backfilled through a second rollout. After the runbook's repair, every row has been billed exactly once.
func TestPeriods_BillEveryRowOnce(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *service) {
		before, after := release{Tenants: map[string]string{}}, release{Tenants: map[string]string{newTenant: "*/4 * * * * *"}}
		for name, pair := range schedules {
			before.Tenants[name], after.Tenants[name] = pair[0], pair[1]
		}
		s.deploy(before, 0, 1, 2)
		s.await("the first runs", "bill/", len(schedules), func(job jobs.Status) bool { return job.LastSuccess != nil })
		firstRows := map[string]int64{}
		for name := range schedules {
			firstRows[name] = s.rows(name)[0]
		}

		s.command("Paused", "pause", "bill/paused")
		if err := os.WriteFile(s.config.OutageFile, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		for i := range s.running {
			s.deploy(after, i)
			deployed := time.Now() // the two releases run side by side for several of their times
			s.await("two more times", "bill/same", 1, func(job jobs.Status) bool { return job.Next.Sub(deployed) > 8*time.Second })
		}
		s.await("the failures", "bill/", len(schedules), func(job jobs.Status) bool { return job.Counts.Failed > 0 })
		if err := os.Remove(s.config.OutageFile); err != nil {
			t.Fatal(err)
		}
		s.command("owed times will run", "resume", "bill/paused")

		firstRows[newTenant] = s.backfill(newTenant, after)
		s.repair(len(after.Tenants), firstRows)
	})
}

// backfill requests the two minutes before a tenant's first period, and deploys a release while they run. It returns the
// first row that the tenant must then bill.
func (s *service) backfill(tenant string, version release) (firstRow int64) {
	const period = 4 * time.Second
	joined := time.Unix(0, s.rows(tenant)[0]*int64(rowInterval)).UTC()
	from := joined.Add(period - 2*time.Minute)
	request := []string{"rerun", tenant, "--from", from.Format(time.RFC3339), "--through", joined.Format(time.RFC3339)}
	s.command("(30 times)", append(request, "--dry-run")...)
	s.command("(30 times)", request...)
	for i := range s.running {
		s.deploy(version, i)
	}
	return rowAt(from.Add(-period))
}

// repair follows "After a bad night" in docs/operations/jobs.md, stops the service, and checks the rows of all n tenants.
func (s *service) repair(n int, firstRows map[string]int64) {
	end := time.Now()
	s.await("a run after the repair began", "bill/", n, func(job jobs.Status) bool {
		return job.LastSuccess != nil && job.LastSuccess.ScheduledAt.After(end)
	})
	s.command("would act on", "rerun", "--prefix", "bill/", "--unfinished", "--dry-run")
	s.command("Requested a rerun", "rerun", "--prefix", "bill/", "--unfinished")
	eventually(s.t, "the runbook's last check", func() bool { return len(s.list("bill/", "--state", "failed,skipped,unfinished,owed")) == 0 },
		func() { s.t.Logf("%s", s.command("", "list")) })
	s.await("the last runs", "bill/", n, func(job jobs.Status) bool {
		return job.Current == nil || job.Current.ScheduledAt.After(end) && !job.Current.Manual
	})
	s.stop(0, 1, 2)
	total := 0
	for name, first := range firstRows {
		s.wantOnce(name, first, rowAt(end)-1)
		total += len(s.rows(name))
	}
	s.t.Logf("%d tenants have billed %d rows", n, total)
}

// A restartable job keeps one cursor for all its runs. An operator pauses it, deploys, triggers it and resumes it. The
// restart of the interrupted run must not rewind the cursor.
func TestCursor_SurvivesPauseDeployTriggerResume(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *service) {
		const interruptedAt = 20
		s.deploy(release{Export: true, ExportStop: interruptedAt}, 0, 1, 2)
		eventually(t, "the export is in progress", func() bool { return len(s.rows("export")) == interruptedAt })
		s.command("Paused", "pause", "export")
		for i := range s.running {
			s.deploy(release{Export: true}, i)
		}
		s.await("the restart waits", "export", 1, func(job jobs.Status) bool { return job.Restarting })
		s.command("finishes first", "trigger", "export")
		s.await("the restart and the trigger", "export", 1, func(job jobs.Status) bool { return job.Counts.Succeeded == 2 })
		s.command("Resumed", "resume", "export")
		s.await("the next time", "export", 1, func(job jobs.Status) bool { return job.Counts.Succeeded > 2 })
		s.stop(0, 1, 2)
		s.wantOnce("export", 1, exportRows)
	})
}
