package procedures

import (
	"regexp"
	"strings"

	"github.com/raftlease/raftlease/internal/testkit/manual"
)

// inBackground starts a node as a container platform does. The format is for manual.Block.Inside.
const inBackground = "%s >/var/log/raftlease.log 2>&1 & node=$!"

var (
	startReplica = manual.Typed(inBackground, "raftlease node")
	stopReplica  = manual.Typed("kill $node && wait $node")
	goneCommand  = regexp.MustCompile(`raftlease cluster gone((?: [\w-]+/\w+)+)`)
)

func rehearseContainers(s *site, page *manual.Page) {
	db := s.startDatabase()
	replicas := []*host{s.boot("host-1"), s.boot("host-2"), s.boot("host-3")}
	for _, h := range replicas {
		h.receive(s.program, "/usr/local/bin/")
	}
	first := replicas[0]
	start := page.Section(s.t, "A cluster record in a database", 4)
	db.Do(psql, first.Run(start[0]))
	runOn(replicas, manual.Typed("export RAFTLEASE_SECRET=%s", first.Run(start[1])))
	runOn(replicas, start[2].Inside(inBackground))
	first.Repeat(start[3], healthy)

	runOn(replicas, stopReplica)
	deleteRecord(s, db)
	runOn(replicas, page.Section(s.t, "Replicas without disks", 1)[0])
	runOn(replicas, startReplica)
	first.Repeat(health, healthy)
	token := first.storeCursor("today")

	// The data survives a stop of all replicas. They return with one address each, as on Fly.io and Nomad.
	runOn(replicas, stopReplica)
	runOn(replicas, manual.Typed("rm -rf /tmp/raftlease; RAFTLEASE_LISTEN=$(hostname -i):7400"))
	runOn(replicas, startReplica)
	first.Repeat(manual.Typed("raftlease cluster health --addr $RAFTLEASE_LISTEN"), healthy)
	first.Fail(manual.Typed("raftlease cluster health --timeout 1s"))
	first.Do("export RAFTLEASE_ADDR=$RAFTLEASE_LISTEN")
	token = first.wantCursor("today", token)

	declareDisksLost(s, page, replicas)
	if next := first.storeCursor("new"); next <= token {
		s.t.Errorf("got token %d, want one above %d", next, token)
	}

	runOn(replicas, stopReplica)
	deleteRecord(s, db)
	runOn(replicas, manual.Typed("unset RAFTLEASE_EPHEMERAL; rm -r /var/lib/raftlease"))
	runOn(replicas, start[2].Inside(inBackground))
	first.Repeat(health, healthy)
	scaleToOne(s, page, replicas)
}

func deleteRecord(s *site, db *host) {
	s.t.Helper()
	db.Run(s.section("backup.md", "Deleting the cluster record", 2)[1].Inside(psql), "DELETE 1")
}

func declareDisksLost(s *site, page *manual.Page, replicas []*host) {
	survivor, gone := replicas[0], page.Section(s.t, "When most voters crash", 1)[0]
	runOn(replicas[1:], manual.Typed("kill -9 $node; wait $node || rm -r /tmp/raftlease"))
	advice := survivor.Repeat(manual.Typed("! raftlease cluster health --timeout 5s"), "raftlease cluster gone")
	printed, advised := goneCommand.FindStringSubmatch(gone.Text), goneCommand.FindStringSubmatch(advice)
	if printed == nil || advised == nil {
		s.t.Fatalf("no command with places in %q or in %q", gone.Text, advice)
	}
	survivor.Repeat(gone.With(printed[1], advised[1]))
	survivor.Do("wait $node || [ $? = 67 ]")
	runOn(replicas, startReplica)
	survivor.awaitLog("kept the lease data")
	survivor.Repeat(health, healthy)
}

func scaleToOne(s *site, page *manual.Page, replicas []*host) {
	replicas[2].Run(stopReplica)
	replicas[0].Run(page.Section(s.t, "Scaling from three replicas to one", 1)[0])
	voter, standby := replicas[0], replicas[1]
	if status := voter.Repeat(manual.Typed("raftlease cluster status"), "1 of 1", "standbys: "); strings.Contains(status, "standbys: host-1") {
		voter, standby = standby, voter
	}
	standby.Run(stopReplica)
	voter.storeCursor("alone")
}
