package procedures

import "github.com/raftlease/raftlease/test/kit/manual"

const onTable = "--store postgres://app@db/app"

func rehearseMovingStores(s *site, page *manual.Page) {
	db, hosts := s.startDatabase(), s.startCluster()
	first := hosts[0]
	first.Do("raftlease sql create %s", onTable)

	toRaft, toSQL := page.Section(s.t, "From SQL to Raft", 3), page.Section(s.t, "From Raft to SQL", 4)
	for range 2 {
		token := first.storeCursor("of-the-table", onTable)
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
		first.wantCursor("of-the-cluster", token, onTable)
	}

	runOn(hosts, startNode)
	repairFence(s, page, hosts)
	clearTable(page.Section(s.t, "Reusing the table of an earlier move", 2), first, db)
}

func clearTable(steps []manual.Block, operator, db *host) {
	operator.t.Helper()
	operator.Run(steps[0])
	db.Run(steps[1].Inside(psql), "DELETE")
}

// repairFence saves the data in each of the three ways, and restores the last backup. TestDocuments_TokenRepairsWork
// restores each of them.
func repairFence(s *site, page *manual.Page, hosts []*host) {
	first, steps := hosts[0], page.Section(s.t, "Repairing a fence that is ahead", 5)
	highest := first.storeCursor("of-the-table", onTable)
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
