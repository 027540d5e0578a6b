package procedures

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/raftlease/raftlease/test/kit/manual"
)

// restoration has the blocks of "Restoring a cluster" and of "Finding the best copy".
type restoration struct {
	moveAway, restoreFile, start, await manual.Block
	showIDs, listCopies, recoverCopy    manual.Block
}

func readRestoration(s *site, page *manual.Page) restoration {
	s.t.Helper()
	steps, best := page.Section(s.t, "Restoring a cluster", 4), page.Section(s.t, "Finding the best copy", 3)
	return restoration{steps[0], steps[1], steps[2], steps[3], best[0], best[1], best[2]}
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

// dataCopy is a directory or a file that "Finding the best copy" has listed.
type dataCopy struct {
	host    *host
	path    string
	cluster string
	index   uint64
}

var (
	listedCopy       = regexp.MustCompile(`(?m)^(/var/lib/\S+)\n.*\ncluster +(\w+), up to log index (\d+)$`)
	inspectedCluster = regexp.MustCompile(`cluster +(\w+),`)
)

// findCopies lists the copies on the hosts.
func (r restoration) findCopies(hosts []*host) (all []dataCopy) {
	for _, h := range hosts {
		h.t.Helper()
		h.Run(r.showIDs, "cluster=")
		for _, m := range listedCopy.FindAllStringSubmatch(h.Run(r.listCopies), -1) {
			index, _ := strconv.ParseUint(m[3], 10, 64) // the pattern allows only a number
			all = append(all, dataCopy{h, m[1], m[2], index})
		}
	}
	return all
}

// highestIndex returns the copy of a cluster with the highest log index. The cluster "" stands for all, which is the
// mistake that the page warns of.
func (s *site) highestIndex(copies []dataCopy, cluster string) (best dataCopy) {
	s.t.Helper()
	for _, c := range copies {
		if (cluster == "" || c.cluster == cluster) && c.index > best.index {
			best = c
		}
	}
	if best.host == nil {
		s.t.Fatalf("no copy of cluster %q among %v", cluster, copies)
	}
	return best
}

// use takes the place of step 2, and returns the host that has the data.
func (r restoration) use(c dataCopy) *host {
	c.host.t.Helper()
	step := r.recoverCopy.With("/var/lib/raftlease.old.XXXX", c.path).Inside("%s <<<y")
	if strings.HasSuffix(c.path, ".backup") {
		step = r.restoreFile.With("orders.backup", c.path)
	}
	c.host.Run(step, "is ready for a new cluster")
	return c.host
}

// setFounders is step 3: it gives the hosts a list that has the founders.
func setFounders(hosts []*host, founders ...*host) {
	var list []string
	for _, h := range founders {
		list = append(list, h.name+":7400")
	}
	runOn(hosts, manual.Typed("sed -i 's/--cluster [^ ]*/--cluster founders:%s/' %s && systemctl daemon-reload", strings.Join(list, ","), unitPath))
}

// startAll is steps 4 and 5, with founders. Starting the chosen host again does nothing.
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

// finish is step 6. It checks the data and the tokens first.
func (r restoration) finish(hosts []*host, data string, oldToken uint64) {
	hosts[0].t.Helper()
	hosts[0].wantCursor(data, oldToken)
	hosts[0].Do("raftlease jobs && raftlease snapshot save orders.backup")
	runOn(hosts, manual.Typed("rm -rf /var/lib/raftlease.old.* /var/lib/raftlease/discarded-*.backup"))
}

// saveBackup returns the ID of the cluster, as the backup shows it and as the node has logged it.
func (h *host) saveBackup() (cluster string) {
	h.t.Helper()
	cluster = inspectedCluster.FindStringSubmatch(h.Do("raftlease snapshot save orders.backup && raftlease snapshot inspect orders.backup"))[1]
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
func restoreBackups(r restoration, save []manual.Block, hosts []*host) {
	first := hosts[0]
	asNode := r.restoreFile.With("orders.backup", "-").Inside("setpriv --reuid raftlease --regid raftlease --clear-groups %s <orders.backup")
	for _, c := range []struct {
		data    string
		fault   manual.Block
		restore manual.Block
	}{
		{"monday", manual.Typed("true"), r.restoreFile},
		{"tuesday", manual.Typed("systemctl power-off && rm -r /var/lib/raftlease/*"), asNode},
	} {
		first.storeCursor(c.data)
		first.Run(save[0])
		first.Run(save[1])
		token := first.storeCursor("unsaved")
		runOn(hosts, c.fault)
		r.stopAll(hosts...)
		first.Run(c.restore, "is ready for a new cluster")
		r.startAll(first, hosts)
		r.finish(hosts, c.data, token)
	}
}

// repairOldVolumes starts all hosts from old copies of their directories, so that the cluster repeats its tokens.
func repairOldVolumes(s *site, r restoration, hosts []*host) {
	first := hosts[0]
	storeOnAll(hosts, "today")
	cluster := first.saveBackup()
	runOn(hosts, manual.Typed("systemctl stop raftlease && cp -a /var/lib/raftlease /var/copy"))
	runOn(hosts, startNode)
	first.storeCursor("lost")
	highest := first.storeCursor("lost")
	runOn(hosts, manual.Typed("systemctl stop raftlease && rm -r /var/lib/raftlease && mv /var/copy /var/lib/raftlease"))
	runOn(hosts, startNode)
	if token := first.wantCursor("today", 0); token > highest {
		s.t.Fatalf("the old volumes gave the token %d, want one that repeats, up to %d", token, highest)
	}

	r.stopAll(hosts...)
	r.startAll(r.use(s.highestIndex(r.findCopies(hosts), cluster)), hosts)
	r.finish(hosts, "today", highest)
}

// recoverMajority loses the disk of one host while another is off. That host returns with its old directory.
func recoverMajority(s *site, r restoration) {
	hosts := s.startCluster()
	on, off := hosts[:2], hosts[2]
	cluster := hosts[0].saveBackup()
	token := storeOnAll(hosts, "today")
	off.Do("systemctl power-off")
	on[0].Run(loseDisk)

	r.stopAll(on...)
	best := s.highestIndex(r.findCopies(on), cluster)
	best.host.Fail(r.recoverCopy.With("/var/lib/raftlease.old.XXXX", best.path).Inside("%s <<<n"), cluster, "nothing was changed")
	r.stopAll(on...)
	chosen := r.use(best)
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
// has kept its data in a file. That of host-2 has only stopped, so inspecting its directory writes the file.
func undoReplacement(s *site, r restoration) {
	hosts := s.startCluster()
	first, second, mistaken := hosts[0], hosts[1], hosts[2]
	first.storeCursor("stale")
	cluster := first.saveBackup()
	first.copyTo("orders.backup", mistaken)
	restoreMistaken := func() {
		r.stopAll(mistaken)
		mistaken.Run(r.restoreFile)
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
	copies := r.findCopies(hosts)
	second.Do("ls /var/lib/raftlease.old.*/discarded-*.backup")
	r.startAll(r.use(s.highestIndex(copies, cluster)), hosts)
	r.finish(hosts, "today", token)
}

// repairSecondCluster lets one host serve a cluster of its own, whose log gets longer than the original's. The operator
// first chooses by the log index alone, and then begins again. Finally the operator starts over without the data.
func repairSecondCluster(s *site, r restoration) {
	hosts := s.startCluster()
	first, stray := hosts[0], hosts[2]
	cluster := first.saveBackup()
	storeOnAll(hosts, "today")
	r.stopAll(stray)
	setFounders([]*host{stray}, stray)
	stray.Run(startNode)
	for range 10 {
		stray.storeCursor("stray", "--addr host-3:7400")
	}

	r.stopAll(hosts...)
	wrong := r.use(s.highestIndex(r.findCopies(hosts), ""))
	setFounders(hosts, hosts...)
	r.startAll(wrong, hosts)
	token := first.wantCursor("stray", 0)

	r.stopAll(hosts...)
	r.startAll(r.use(s.highestIndex(r.findCopies(hosts), cluster)), hosts)
	r.finish(hosts, "today", token)

	token = first.storeCursor("today")
	runOn(hosts[1:], loseDisk)
	s.empty(first)
	first.Do("sleep %s", cursorTTL)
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
	cluster := hosts[0].saveBackup()
	token := storeOnAll(hosts, "today")
	runOn(hosts[:2], loseDisk)

	r.stopAll(hosts...)
	chosen := r.use(s.highestIndex(r.findCopies(hosts), cluster))
	chosen.Run(r.start)
	advice := chosen.Repeat(manual.Typed("grep -m1 'raftlease cluster gone' /var/log/raftlease.log"))
	chosen.Repeat(manual.Typed("%s --cluster '%s'", goneCommand.FindString(advice), record))
	chosen.awaitLog("joined cluster")
	r.startAll(chosen, hosts)
	r.finish(hosts, "today", token)
}
