package procedures

import (
	"regexp"
	"strconv"

	"github.com/raftlease/raftlease/test/kit/manual"
)

func rehearseBackup(s *site, page *manual.Page) {
	hosts := s.startCluster()
	first := hosts[0]
	save, restore := page.Section(s.t, "Saving a backup", 2), page.Section(s.t, "Restoring a backup", 3)
	var token uint64
	for _, data := range []string{"monday", "tuesday"} {
		first.storeCursor(data)
		first.Run(save[0])
		first.Run(save[1])
		token = first.storeCursor("unsaved")
		s.restore(restore, "orders.backup", hosts)
		token = first.wantCursor(data, token)
	}

	copyForStaging(s, page, first)
	token = recoverMajority(s, page, hosts, token)
	undoReplacement(s, page, hosts)
	first.wantCursor("today", token)
	repairOldVolumes(s, page, hosts)

	record := page.Section(s.t, "Deleting the cluster record", 2)
	page.Skip(record[0], "the Kubernetes lab runs it")
	page.Skip(record[1], "rehearseContainers runs it, which has a cluster record")
}

// copyForStaging makes two copies in one directory. The second must have the newer data.
func copyForStaging(s *site, page *manual.Page, production *host) {
	staging := s.bootWithFiles("staging")
	staging.Do("(umask 077; ./raftlease secret >secret); sed -i 's/founders:.*/alone/' raftlease.service")
	s.install(staging)
	staging.Do("RAFTLEASE_ADDR=staging:7400")
	staging.Repeat(health)
	steps := page.Section(s.t, "Copying a cluster for staging or a drill", 2)
	for _, data := range []string{"wednesday", "thursday"} {
		production.storeCursor(data)
		production.Do("raftlease snapshot save orders.backup")
		production.Run(steps[0])
		production.copyTo("staging.backup", staging)
		s.empty(staging)
		staging.Run(steps[1])
		staging.Run(startNode)
		staging.Repeat(manual.Typed("raftlease get cursor --stale"), data)
	}
	staging.Run(stopNode)

	// A failed copy must not leave the previous one behind, which the next steps would restore.
	production.Fail(steps[0].With("orders.backup", "missing.backup"))
	production.Do("[ ! -e staging.backup ]")
}

func recoverMajority(s *site, page *manual.Page, hosts []*host, oldToken uint64) (token uint64) {
	first, steps := hosts[0], page.Section(s.t, "Recovering from a lost majority", 3)
	first.storeCursor("today")
	first.Repeat(manual.Typed("raftlease get cursor --stale --addr host-1:7400"), "today")
	runOn(hosts[1:], loseDisk)
	first.Run(steps[0])
	first.Fail(steps[1].Inside("%s <<<n"), "log index", "nothing was changed")
	first.Run(steps[1].Inside("%s <<<y"))

	// The survivor serves alone, and the others join only when every founder is up.
	runOn(hosts[:2], steps[2])
	first.Repeat(health, "1 of 1")
	hosts[1].Fail(manual.Typed("grep 'joined cluster' /var/log/raftlease.log"))
	hosts[2].Run(steps[2])
	first.Repeat(health, healthy)
	return first.wantCursor("today", oldToken)
}

var inspectedBackup = regexp.MustCompile(`(?s)(discarded-\S+).*?log index (\d+)`)

// undoReplacement lets a node with an old backup replace the cluster, and brings the newer data back.
func undoReplacement(s *site, page *manual.Page, hosts []*host) {
	first, restore := hosts[0], page.Section(s.t, "Restoring a backup", 3)
	first.storeCursor("stale")
	first.Do("raftlease snapshot save orders.backup")
	first.storeCursor("today")
	runOn(hosts, stopNode)
	s.empty(hosts[2])
	first.copyTo("orders.backup", hosts[2])
	hosts[2].Run(restore[0])
	hosts[2].Run(startNode)
	hosts[2].awaitLog("joined cluster")

	steps := page.Section(s.t, "Undoing a replacement", 2)
	runOn(hosts[:2], startNode)
	for _, h := range hosts[:2] {
		h.awaitLog("kept the lease data")
		h.Run(steps[0])
	}
	hosts[1].copyTo("discarded-*", first)
	best, highest := "", 0
	for _, m := range inspectedBackup.FindAllStringSubmatch(first.Run(steps[1]), -1) {
		if index, _ := strconv.Atoi(m[2]); index > highest {
			best, highest = m[1], index
		}
	}
	s.restore(restore, best, hosts)
}

// repairOldVolumes starts twice from old copies of all directories, and repairs the tokens in each of the two ways.
func repairOldVolumes(s *site, page *manual.Page, hosts []*host) {
	first := hosts[0]
	steps, restore := page.Section(s.t, "After restoring machines or volumes", 2), page.Section(s.t, "Restoring a backup", 3)
	rollBack := func() (highest uint64) {
		first.Repeat(manual.Typed("raftlease get cursor --stale --addr host-1:7400"), "today")
		runOn(hosts, manual.Typed("systemctl stop raftlease && cp -a /var/lib/raftlease /var/copy"))
		runOn(hosts, startNode)
		highest = first.storeCursor("lost")
		runOn(hosts, manual.Typed("systemctl stop raftlease && rm -r /var/lib/raftlease && mv /var/copy /var/lib/raftlease"))
		return highest
	}

	highest := rollBack()
	first.Run(steps[0].Inside("%s <<<y"))
	s.empty(hosts[1:]...)
	runOn(hosts, restore[1])
	first.Repeat(restore[2], healthy)
	first.wantCursor("today", highest)

	highest = rollBack()
	runOn(hosts, startNode)
	first.Repeat(health, healthy)
	first.Run(steps[1])
	s.restore(restore, "orders.backup", hosts)
	first.wantCursor("today", highest)
}
