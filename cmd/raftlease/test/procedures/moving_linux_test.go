package procedures

import "github.com/raftlease/raftlease/internal/testkit/manual"

const psqlAsAdmin = "psql postgres://admin@db/app -v ON_ERROR_STOP=1 <<'END'\n%s\nEND"

// rehearseMovingStores moves a service that has the table and the grants of "Operating the SQL store".
func rehearseMovingStores(s *site, page *manual.Page) {
	db, hosts := s.startDatabase(), s.startCluster()
	first := hosts[0]
	db.Run(createRoles)
	first.Do("PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH")
	first.Run(s.section("sql.md", "Setting up", 2)[0])

	toRaft, toSQL := page.Section(s.t, "From SQL to Raft", 3), page.Section(s.t, "From Raft to SQL", 4)
	for range 2 {
		token := first.storeCursor("of-the-table", asService)
		first.Run(toRaft[0])
		first.Fail(toRaft[1]) // the nodes have already run, so step 3 empties their directories first
		s.empty(hosts...)
		first.Run(toRaft[1])
		runOn(hosts, startNode)
		first.Repeat(toRaft[2], healthy)
		first.wantCursor("of-the-table", token)

		token = first.storeCursor("of-the-cluster")
		first.Run(toSQL[0])
		first.Run(toSQL[1])
		runOn(hosts, stopNode)
		first.Fail(toSQL[2]) // the service has used the table, so step 5 clears it first
		clearTable(s.section("moving-stores.md", "Reusing the table of an earlier move", 2), first, db)
		first.Run(toSQL[2])
		first.Run(toSQL[3])
		first.wantCursor("of-the-cluster", token, asService)
	}

	runOn(hosts, startNode)
	repairFence(s, page, hosts)
	clearTable(page.Section(s.t, "Reusing the table of an earlier move", 2), first, db)
	db.Run(manual.Typed("SELECT 'others: ' || count(*) FROM pg_tables WHERE schemaname = 'public'").Inside(psqlAsAdmin), "others: 0")
}

func clearTable(steps []manual.Block, operator, db *host) {
	operator.t.Helper()
	operator.Run(steps[0])
	db.Run(steps[1].Inside(psqlAsAdmin), "DELETE")
}

// repairFence saves the data in each of the three ways, and restores the last backup. TestDocuments_TokenRepairsWork
// restores each of them.
func repairFence(s *site, page *manual.Page, hosts []*host) {
	first, steps := hosts[0], page.Section(s.t, "Repairing a fence that is ahead", 5)
	highest := first.storeCursor("of-the-table", asService)
	first.Repeat(health, healthy)
	for _, b := range steps[:3] {
		first.Run(b)
	}
	for _, data := range []string{"first-repair", "second-repair"} { // the second finds the files of the first
		first.storeCursor(data)
		first.Run(steps[3])
	}
	s.empty(hosts...)
	first.Run(steps[4])
	runOn(hosts, startNode)
	first.wantCursor("second-repair", highest)
}
