package procedures

import (
	"strings"

	"github.com/raftlease/raftlease/internal/testkit/manual"
)

const (
	asService = "--store postgres://app@db/app --table leases.raftlease"
	asStaging = "--store postgres://app@db/staging --table leases.raftlease"
)

// createRoles gives a database host the three roles that the page assumes.
var createRoles = manual.Typed(`createuser -h db -U app --superuser root
psql postgres://root@db/postgres -v ON_ERROR_STOP=1 <<END
ALTER ROLE app RENAME TO postgres;
CREATE USER admin; CREATE USER app; CREATE USER oncall;
ALTER DATABASE app OWNER TO admin;
CREATE DATABASE staging OWNER admin;
END`)

// sqlSite is a service on PostgreSQL whose roles have only the grants of the page.
type sqlSite struct {
	*site
	page              *manual.Page
	operator, service *host
}

func rehearseSQL(base *site, page *manual.Page) {
	base.startDatabase().Run(createRoles)
	s := sqlSite{site: base, page: page, operator: base.bootWithFiles("host-1"), service: base.bootWithFiles("host-2")}
	runOn([]*host{s.operator, s.service}, manual.Typed("install raftlease /usr/local/bin/; PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH"))

	setUp := page.Section(s.t, "Setting up", 2)
	for range 2 {
		s.operator.Run(setUp[0])
		s.operator.Run(setUp[1], "has the expected schema")
	}
	s.service.Do("raftlease sql prune --older-than 1h %s", asService)
	s.startJobs(asService)
	s.operator.Run(page.Section(s.t, "First steps", 1)[0], "accepted", "mail/send")
	s.operator.Do("raftlease jobs pause billing/report")
	token := s.service.storeCursor("today", asService)
	s.operator.Run(page.Section(s.t, "Saving a backup", 1)[0])
	s.operator.Do("pg_dump -Fc -f app.dump postgres://admin@db/app")
	s.stopJobs()

	s.copyToStaging()
	s.releaseLongLock()
	s.endBlockingTransaction()
	page.Skip(page.Section(s.t, "A replica uses another table", 1)[0], "TestManual_FindsAReplicaOnAnotherStore in integration/prometheus runs it")
	missing := page.Section(s.t, "The table is missing", 3)
	for _, restore := range []manual.Block{missing[1].With("2027-01-04", "*"), missing[2]} {
		s.restoreTable(setUp[0], missing[0], restore)
		token = s.service.wantCursor("today", token, asService)
	}
	s.startWithoutBackup(setUp[0])
}

// startJobs starts a replica on the store that flags select, and waits until billing/tick has run on it three times. The
// other two jobs have then had their turn too. Each run adds a line to a file in /tmp.
func (s sqlSite) startJobs(flags string) {
	s.t.Helper()
	s.service.Do(`replica=
for job in billing/report mail/send billing/tick; do
  : >/tmp/${job#*/}
  raftlease run $job %s --cron '@every 1s' --every-time --catch-up 1h --ttl 5s -- sh -c "echo >>/tmp/${job#*/}" 2>>/tmp/replica.log &
  replica="$replica $!"
done`, flags)
	s.service.Repeat(manual.Typed("[ $(wc -l </tmp/tick) -ge 3 ] && raftlease jobs show mail/send %[1]s && raftlease jobs show billing/report %[1]s", flags))
}

func (s sqlSite) stopJobs() {
	s.t.Helper()
	s.service.Do("kill $replica && { wait $replica || :; }")
}

// copyToStaging copies a job that is not paused, and that has a backfill and a requested run waiting.
func (s sqlSite) copyToStaging() {
	s.operator.Do(`raftlease jobs trigger mail/send
raftlease jobs rerun mail/send --from '2026-01-01 00:00:00' --through '2026-01-01 00:00:05'`)
	steps := s.page.Section(s.t, "Copying the database to staging", 1)
	for range 2 { // the second copy has nothing to cancel
		s.operator.Do("pg_dump --clean --if-exists postgres://admin@db/app | psql -q postgres://admin@db/staging -v ON_ERROR_STOP=1")
		s.operator.Run(steps[0], "paused")
		s.startJobs(asStaging)
		s.stopJobs()
		s.service.Do("[ ! -s /tmp/send ]")
		s.operator.Do("raftlease jobs cancel --prefix mail/")
	}
	if out := s.operator.Do("raftlease jobs list mail/"); strings.Contains(out, "paused") {
		s.t.Errorf("the steps have paused production's job:\n%s", out)
	}
}

func (s sqlSite) releaseLongLock() {
	take := manual.Typed("raftlease acquire orders/export --owner dead --ttl 1h %s -o json | sed -n 's/.*\"token\": *\\([0-9]*\\).*/\\1/p'", asService)
	token := strings.TrimSpace(s.service.Run(take))
	steps := s.page.Section(s.t, "A dead holder has a long lock", 2)
	s.operator.Run(steps[0], "dead", token)
	release := steps[1].With("web-1/207/EXMUVQ56", "dead", "1799055204716316", token)
	s.operator.Run(release, "Released")
	s.service.Do("raftlease acquire orders/export --owner successor --ttl 1h %s", asService)
	s.operator.Fail(release)
	s.operator.Run(steps[0], "successor")
}

// endBlockingTransaction locks a row as Store.Check does, and leaves the transaction open.
func (s sqlSite) endBlockingTransaction() {
	const asApp = "psql postgres://app@db/app -At -v ON_ERROR_STOP=1 <<'END'\n%s\nEND"
	s.service.Do(`raftlease run blocked %s -- true
{ echo "BEGIN; SELECT 'locked' FROM leases.raftlease WHERE name = 'blocked' FOR KEY SHARE;"; sleep 1000; } |
  psql postgres://app@db/app >/tmp/frozen 2>&1 &`, asService)
	s.service.Repeat(manual.Typed("grep locked /tmp/frozen"))
	s.service.Do("raftlease run blocked %s -- touch /tmp/taken-over 2>/dev/null &", asService)
	steps := s.page.Section(s.t, "A transaction blocks a lease", 2)
	pid, _, _ := strings.Cut(s.operator.Repeat(steps[0].Inside(asApp), "|10.9.0.2|"), "|")
	s.service.Do("[ ! -e /tmp/taken-over ]")
	s.operator.Run(steps[1].With("PID", pid).Inside(asApp), "t")
	s.service.Repeat(manual.Typed("[ -e /tmp/taken-over ]"))
}

// loseTable drops the table, and checks that neither the service nor an operator can put an empty one in its place.
func (s sqlSite) loseTable() {
	s.operator.Do("psql postgres://admin@db/app -c 'DROP TABLE leases.raftlease'")
	s.operator.Fail(manual.Typed("raftlease jobs --timeout 5s"), "stop the service and restore the table")
	s.operator.Fail(manual.Typed("raftlease sql create --timeout 5s"), "permission denied")
	s.service.Fail(manual.Typed("raftlease sql create --timeout 5s %s", asService), "permission denied")
}

// restoreTable checks that the pause survives, and that the runs since the backup can be dismissed. A replica has
// already written to the new table.
func (s sqlSite) restoreTable(create, empty, restore manual.Block) {
	s.loseTable()
	s.operator.Run(create)
	s.startJobs(asService)
	s.stopJobs()
	s.operator.Run(empty, "DELETE")
	s.operator.Run(restore)
	s.operator.Run(manual.Typed("raftlease jobs dismiss mail/send --through now"), "Dismissed")
	s.startJobs(asService)
	s.stopJobs()
	s.service.Do("[ ! -s /tmp/report ]")
}

func (s sqlSite) startWithoutBackup(create manual.Block) {
	s.loseTable()
	s.operator.Run(create)
	pause := manual.Typed("raftlease jobs pause billing/report")
	s.operator.Fail(pause)
	s.startJobs(asService)
	s.operator.Run(pause)
	s.operator.Run(manual.Typed("raftlease jobs rerun mail/send --from '2026-01-01 00:00:00' --through '2026-01-01 00:00:05'"), "Requested a backfill")
	s.stopJobs()
}
