package procedures

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/manual"
)

// restoration has the blocks of "Saving a backup" and of "Restoring a cluster".
type restoration struct {
	save, verify                          manual.Block
	moveAway, list, restore, start, await manual.Block
}

func readRestoration(s *site, page *manual.Page) restoration {
	s.t.Helper()
	saving, steps := page.Section(s.t, "Saving a backup", 2), page.Section(s.t, "Restoring a cluster", 5)
	return restoration{saving[0], saving[1], steps[0], steps[1], steps[2], steps[3], steps[4]}
}

// stopAll is step 1.
func (r restoration) stopAll(hosts ...*host) {
	for _, h := range hosts {
		h.t.Helper()
		if out, ok := h.Try(r.moveAway); !ok && !strings.Contains(out, "cannot stat") {
			h.t.Fatalf("%s cannot move its files away: %s", h.name, out)
		}
	}
}

// dataCopy is a directory or a file that step 2 has listed.
type dataCopy struct {
	host                     *host
	lastWrite, cluster, path string
}

var (
	listedCopy   = regexp.MustCompile(`(?m)^(\d\S+ \S+) +(\w+) +\d+ +(\S+)$`)
	savedCluster = regexp.MustCompile(`cluster +(\w+),`)
)

// The rules by which step 2 skips copies.

func skipNone(dataCopy) bool { return false }

func skipOtherThan(cluster string) func(dataCopy) bool {
	return func(c dataCopy) bool { return c.cluster != cluster }
}

func skipAfterNow() func(dataCopy) bool {
	now := time.Now().UTC().Format("2006-01-02 15:04:05.000")
	return func(c dataCopy) bool { return c.lastWrite > now }
}

// choose is step 2. It returns the copy with the latest write that it does not skip.
func (r restoration) choose(hosts []*host, skip func(dataCopy) bool) (best dataCopy) {
	for _, h := range hosts {
		h.t.Helper()
		out, ok := h.Try(r.list)
		if !ok && !strings.HasSuffix(strings.TrimSpace(out), "read:\nopen orders-*.backup: no such file or directory") {
			h.t.Fatalf("%s cannot list its copies: %s", h.name, out)
		}
		for _, m := range listedCopy.FindAllStringSubmatch(out, -1) {
			if c := (dataCopy{h, m[1], m[2], m[3]}); !skip(c) && c.lastWrite > best.lastWrite {
				best = c
			}
		}
	}
	if best.host == nil {
		hosts[0].t.Fatal("no host has a copy")
	}
	return best
}

// use is step 3. It checks that the copy stays as it is, and returns the host that has the data.
func (r restoration) use(c dataCopy) *host {
	c.host.t.Helper()
	describe := func() string { return c.host.Do("find %s -printf '%%p %%s %%C@\\n'", c.path) }
	before := describe()
	c.host.Run(r.restore.With("PATH", c.path), "is ready for a new cluster")
	if after := describe(); after != before {
		c.host.t.Errorf("the restore has changed its copy from\n%s\nto\n%s", before, after)
	}
	return c.host
}

// setFounders is step 4: it gives the hosts a list that has the founders.
func setFounders(hosts []*host, founders ...*host) {
	var list []string
	for _, h := range founders {
		list = append(list, h.name+":7400")
	}
	runOn(hosts, manual.Typed("sed -i 's/--cluster [^ ]*/--cluster founders:%s/' %s && systemctl daemon-reload", strings.Join(list, ","), unitPath))
}

// startAll is steps 5 and 6, with founders. Starting the chosen host again does nothing.
func (r restoration) startAll(chosen *host, hosts []*host) {
	chosen.t.Helper()
	chosen.Run(r.start)
	runOn(hosts, r.start)
	await := r.await
	if len(hosts) < 3 {
		await = await.Inside("! %s") // two voters cannot tolerate a failure
	}
	chosen.Repeat(await, strings.ReplaceAll(healthy, "3", strconv.Itoa(len(hosts))))
}

// finish is steps 7 and 8. It checks the data and the tokens first.
func (r restoration) finish(hosts []*host, data string, oldToken uint64) {
	hosts[0].t.Helper()
	hosts[0].wantCursor(data, oldToken)
	hosts[0].Do("raftlease jobs")
	r.saveBackup(hosts[0])
	runOn(hosts, manual.Typed("rm -r /var/lib/raftlease.old.*"))
}

// saveBackup returns the ID of the cluster, as the backup shows it and as the node has logged it.
func (r restoration) saveBackup(h *host) (cluster string) {
	h.t.Helper()
	cluster = savedCluster.FindStringSubmatch(h.Run(r.save))[1]
	h.Run(r.verify, cluster)
	h.Do("journalctl -u raftlease | grep 'joined cluster.*%s'", cluster)
	return cluster
}

// storeOnAll is like storeCursor, and waits until all hosts have the data.
func storeOnAll(hosts []*host, data string) (token uint64) {
	token = hosts[0].storeCursor(data)
	for _, h := range hosts {
		h.Repeat(manual.Typed("raftlease get cursor --stale --addr %s:7400", h.name), data)
	}
	return token
}

// restoreBackups gets older data back, as root. It then restores a backup after all disks are lost, as the node's user.
func restoreBackups(r restoration, hosts []*host) {
	first := hosts[0]
	first.storeCursor("monday")
	r.saveBackup(first)
	afterMistake := skipAfterNow()
	token := first.storeCursor("mistake")
	r.stopAll(hosts...)
	r.startAll(r.use(r.choose(hosts, afterMistake)), hosts)
	r.finish(hosts, "monday", token)

	first.storeCursor("tuesday")
	r.saveBackup(first)
	token = first.storeCursor("unsaved")
	runOn(hosts, manual.Typed("systemctl power-off && rm -r /var/lib/raftlease/*"))
	r.stopAll(hosts...)
	asNode := "setpriv --reuid raftlease --regid raftlease --clear-groups %s <" + r.choose(hosts, skipNone).path
	first.Run(r.restore.With("PATH", "-").Inside(asNode), "is ready for a new cluster")
	r.startAll(first, hosts)
	r.finish(hosts, "tuesday", token)
}

// repairOldVolumes starts all hosts from old copies of their directories. They write on, and so get a higher log index and
// a later write than the backup, which has the right data.
func repairOldVolumes(s *site, r restoration) {
	hosts := s.startCluster()
	first := hosts[0]
	storeOnAll(hosts, "old")
	runOn(hosts, manual.Typed("systemctl stop raftlease && cp -a /var/lib/raftlease /var/copy"))
	runOn(hosts, startNode)
	token := first.storeCursor("today")
	r.saveBackup(first)
	runOn(hosts, manual.Typed("systemctl stop raftlease && rm -r /var/lib/raftlease && mv /var/copy /var/lib/raftlease"))
	afterRollback := skipAfterNow()
	runOn(hosts, startNode)
	for range 3 {
		token = first.wantCursor("old", token)
	}

	r.stopAll(hosts...)
	r.startAll(r.use(r.choose(hosts, afterRollback)), hosts)
	r.finish(hosts, "today", token)
}

// recoverMajority loses the disk of one host while another is off. That host returns with its old directory.
func recoverMajority(s *site, r restoration) {
	hosts := s.startCluster()
	on, off := hosts[:2], hosts[2]
	hosts[0].storeCursor("yesterday")
	r.saveBackup(hosts[0])
	token := storeOnAll(hosts, "today")
	off.Do("systemctl power-off")
	on[0].Run(loseDisk)

	r.stopAll(on...)
	chosen := r.use(r.choose(on, skipNone))
	setFounders(on, on...)
	r.startAll(chosen, on)
	r.finish(on, "today", token)

	setFounders([]*host{off}, on...)
	r.stopAll(off)
	off.Run(startNode)
	chosen.Repeat(manual.Typed("raftlease cluster status"), "standbys: host-3")
	for _, h := range hosts {
		setFounders([]*host{h}, hosts...)
		h.Do("systemctl restart raftlease")
	}
	chosen.Repeat(manual.Typed("raftlease cluster health --strict"), healthy)
	chosen.wantCursor("today", token)
}

// undoReplacement lets a node with an old backup replace the cluster, and brings the newer data back. The node of host-1
// has kept its data in a file. That of host-2 has only stopped, and would empty its directory at its next start.
func undoReplacement(s *site, r restoration) {
	hosts := s.startCluster()
	first, second, mistaken := hosts[0], hosts[1], hosts[2]
	first.storeCursor("stale")
	cluster := r.saveBackup(first)
	first.copyTo("orders-*.backup", mistaken)
	restoreMistaken := func() {
		r.stopAll(mistaken)
		mistaken.Run(r.restore.With("PATH", "orders-*.backup"))
		mistaken.Run(startNode)
	}

	// While the original runs, the restored node waits, and moving its files away is enough.
	restoreMistaken()
	mistaken.awaitLog("is still in cluster")
	r.stopAll(mistaken)
	mistaken.Run(startNode)
	first.Repeat(health, healthy)

	storeOnAll(hosts, "today")
	second.Do("sed -i.always 's/^Restart=always/Restart=no/' %s && systemctl daemon-reload", unitPath)
	runOn([]*host{first, mistaken}, stopNode)
	second.Repeat(manual.Typed("! raftlease cluster health --timeout 5s"), "no majority")
	restoreMistaken()
	mistaken.Do("rm -r /var/lib/raftlease.old.*")
	second.awaitLog("the node has exited")
	first.Run(startNode)
	first.awaitLog("kept the lease data")
	second.Do("mv %[1]s.always %[1]s && systemctl daemon-reload", unitPath)
	second.Fail(manual.Typed("ls /var/lib/raftlease/discarded-*"), "No such file")
	token := first.wantCursor("stale", 0)

	r.stopAll(hosts...)
	file, directory := r.choose(hosts[:1], skipOtherThan(cluster)), r.choose(hosts[1:2], skipOtherThan(cluster))
	if !strings.Contains(file.path, "/discarded-") || strings.HasSuffix(directory.path, ".backup") || file.lastWrite != directory.lastWrite {
		s.t.Errorf("the best copies are %v and %v, want a kept file and a directory with the same write", file, directory)
	}
	r.startAll(r.use(directory), hosts)
	r.finish(hosts, "today", token)
}

// repairSecondCluster lets one host serve a cluster of its own, which writes later than the original. The operator
// first skips no copy, and then begins again. Finally the operator starts over without the data.
func repairSecondCluster(s *site, r restoration) {
	hosts := s.startCluster()
	first, stray := hosts[0], hosts[2]
	cluster := r.saveBackup(first)
	storeOnAll(hosts, "today")
	runOn(hosts[:2], stopNode) // an empty node grants nothing while they look for their cluster at its address
	r.stopAll(stray)
	setFounders([]*host{stray}, stray)
	stray.Run(startNode)
	stray.storeCursor("stray", "--addr host-3:7400")
	runOn(hosts[:2], startNode)
	first.Repeat(manual.Typed("raftlease get cursor --addr host-1:7400"), "today")

	r.stopAll(hosts...)
	wrong := r.use(r.choose(hosts, skipNone))
	setFounders(hosts, hosts...)
	r.startAll(wrong, hosts)
	token := first.wantCursor("stray", 0)

	r.stopAll(hosts...)
	r.startAll(r.use(r.choose(hosts, skipOtherThan(cluster))), hosts)
	r.finish(hosts, "today", token)

	token = first.storeCursor("today")
	runOn(hosts[1:], loseDisk)
	s.empty(first)
	runOn(hosts, startNode)
	first.Repeat(health, healthy)
	if next := first.storeCursor("new"); next <= token {
		s.t.Errorf("got token %d after starting over, want one above %d", next, token)
	}
}

// recoverWithRecord loses two disks of a cluster that has its record in a database.
func recoverWithRecord(s *site, r restoration) {
	const record = "postgres://app@db/app#orders"
	db := s.startDatabase()
	hosts := s.startCluster()
	runOn(hosts, manual.Typed("systemctl stop raftlease && sed -i 's|--cluster [^ ]*|--cluster %s|' %s && systemctl daemon-reload", record, unitPath))
	runOn(hosts, startNode)
	db.Repeat(manual.Typed(psql, "SELECT * FROM raftlease_cluster WHERE name = 'orders'"), "host-1/", "host-2/", "host-3/")
	token := storeOnAll(hosts, "today")
	runOn(hosts[:2], loseDisk)

	r.stopAll(hosts...)
	chosen := r.use(r.choose(hosts, skipNone))
	chosen.Run(r.start)
	runOn(hosts, r.start)
	advice := chosen.Repeat(manual.Typed("grep -m1 'raftlease cluster gone' /var/log/raftlease.log"))
	// A call stops at a voter that was active too recently. If it has declared a majority by then, the next finds the new cluster.
	chosen.Repeat(manual.Typed("{ %s --cluster '%s' 2>&1 || true; } | grep -e ^Declared -e 'has no voter at'", goneCommand.FindString(advice), record))
	chosen.Repeat(r.await, healthy)
	r.finish(hosts, "today", token)
}
