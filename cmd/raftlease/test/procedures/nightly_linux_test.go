package procedures

import (
	"strings"

	"github.com/raftlease/raftlease/internal/testkit/manual"
)

const (
	nightlyDir  = "/var/backups/raftlease"
	nightlyUnit = "/etc/systemd/system/raftlease-backup.service"
)

// nightly has the blocks of "A backup every night", for the host that saves the backups.
type nightly struct {
	*host
	createUser, deriveSecret, unit, start, trigger manual.Block
}

func readNightly(h *host, page *manual.Page) nightly {
	h.t.Helper()
	steps := page.Section(h.t, "A backup every night", 5)
	return nightly{h, steps[0], steps[1], steps[2].Inside("cat >" + nightlyUnit + " <<'END'\n%s\nEND"), steps[3], steps[4]}
}

// save triggers a backup, checks that the job then has the given state, and returns the path of the new file.
func (n nightly) save(state string) string {
	n.t.Helper()
	n.Do("sleep 1") // the names have seconds
	n.Repeat(manual.Typed("raftlease jobs list backup/"), "backup/nightly")
	out, succeeded := n.Try(n.trigger)
	if succeeded != (state == "idle") {
		n.t.Fatalf("the backup should leave the job %s, but its trigger printed:\n%s", state, out)
	}
	n.Repeat(manual.Typed("raftlease jobs list backup/ --state %s", state), "backup/nightly")
	return strings.TrimSpace(n.Repeat(manual.Typed("ls %s/*.backup | tail -1", nightlyDir)))
}

// saveAndPrune starts the unit, and checks that it deletes all but 30 backups. It returns the latest.
func (n nightly) saveAndPrune() string {
	n.t.Helper()
	n.Run(n.start)
	first := n.save("idle")
	n.Do("for day in $(seq -w 31); do cp -p %s %s/raftlease-2020-01-$day-020000.backup; done", first, nightlyDir)
	latest := n.save("idle")
	n.wantFiles(30)
	return latest
}

// reportLoss checks that one backup of a store without its data fails, and that none deletes an earlier file.
func (n nightly) reportLoss(lastGood string) {
	n.t.Helper()
	n.Do("systemctl start --no-block raftlease-backup")
	n.save("failed")
	n.Do("grep 'lost data of %s' /var/log/raftlease-backup.log", lastGood)
	n.Do("raftlease jobs show backup/nightly | grep '^Last error:.*lost data of %s'", lastGood)
	n.save("idle")
	n.wantFiles(32)
	n.Do("systemctl stop raftlease-backup")
}

func (n nightly) wantFiles(count int) {
	n.t.Helper()
	n.Do("ls %[1]s && [ $(ls %[1]s | wc -l) = %[2]d ]", nightlyDir, count)
}

// saveClusterNightly loses all disks after some backups, and gets the data back from the last good one.
func saveClusterNightly(s *site, page *manual.Page, hosts []*host) {
	n := readNightly(hosts[0], page)
	token := n.storeCursor("nightly")
	for _, step := range []manual.Block{n.createUser, n.deriveSecret, n.unit} {
		n.Run(step)
	}
	lastGood := n.saveAndPrune()

	n.Do("systemctl stop raftlease-backup")
	runOn(hosts, loseDisk)
	runOn(hosts, startNode)
	n.Repeat(health, healthy)
	n.reportLoss(lastGood)

	s.empty(hosts...)
	n.Run(s.section("backup.md", "Restoring a cluster", 5)[2].With("PATH", lastGood, "LONGEST_TTL", "15s"))
	n.Run(startNode)
	runOn(hosts, startNode)
	n.Repeat(health, healthy)
	n.wantCursor("nightly", token)
	runOn(hosts, manual.Typed("rm -rf /var/lib/raftlease.old.* orders-*.backup"))
}

// saveTableNightly does the same on PostgreSQL, with the roles and grants of sql.md.
func saveTableNightly(s *site, _ restoration) {
	const variables = "RAFTLEASE_STORE=postgres://oncall@db/app RAFTLEASE_TABLE=leases.raftlease"
	s.startDatabase().Run(createRoles)
	n := readNightly(s.bootWithFiles("host-1"), manual.Read(s.t, operationsDir+"backup.md"))
	n.Do("install raftlease /usr/local/bin/; PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH; export %s", variables)
	createTable := s.section("sql.md", "Setting up", 2)[0]
	n.Run(createTable)
	token := n.storeCursor("nightly")
	n.Run(n.createUser)
	n.Run(n.unit)
	n.Do("sed -i '/RAFTLEASE_SECRET_FILE/d; s|RAFTLEASE_ADDR=.*|%s|' %s", variables, nightlyUnit)
	lastGood := n.saveAndPrune()

	n.Do("systemctl stop raftlease-backup")
	dropTable := manual.Typed("psql postgres://admin@db/app -c 'DROP TABLE leases.raftlease'")
	n.Run(dropTable)
	n.Run(createTable)
	n.reportLoss(lastGood)

	n.Run(dropTable)
	n.Run(createTable)
	n.Do("raftlease snapshot restore %s --wait 15s", lastGood)
	n.wantCursor("nightly", token)
}
