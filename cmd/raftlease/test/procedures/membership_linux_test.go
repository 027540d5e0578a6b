package procedures

import "github.com/raftlease/raftlease/internal/testkit/manual"

func rehearseMembership(s *site, page *manual.Page) {
	hosts := s.startCluster()
	first := hosts[0]
	first.storeCursor("today")
	stopHolder := first.startHolder("poller", "")
	status := page.Section(s.t, "Membership", 1)[0]
	first.Run(status, "voters: host-1, host-2, host-3")

	restart := page.Section(s.t, "Restarting nodes", 2)
	for range 2 {
		for _, h := range hosts {
			h.Repeat(restart[0], healthy)
			h.Run(restart[1])
		}
	}

	fourth := s.bootWithFiles("host-4")
	first.copyTo("secret", fourth)
	s.install(fourth)
	first.Repeat(page.Section(s.t, "Adding a node", 1)[0], "standbys: host-4")

	change := page.Section(s.t, "Changing the founders", 2)
	runOn(append(hosts, fourth), change[0])
	first.Repeat(change[1], "voters: host-1, host-2, host-4; standbys: host-3")

	remove := page.Section(s.t, "Removing a node", 2)
	hosts[2].Run(remove[0])
	first.Run(remove[1], "Removed host-3 from the cluster.")
	first.Repeat(status, "voters: host-1, host-2, host-4; leader")
	stopHolder()

	// The cluster shrinks to two voters, and then to one. The list stays, so that both hosts can return as voters.
	fourth.Run(remove[0])
	first.Run(remove[1].With("host-3", "host-4"))
	first.Repeat(status, "voters: host-1, host-2; leader")
	second := hosts[1]
	second.Run(page.Section(s.t, "Removing one of two voters", 1)[0])
	first.Run(remove[1].With("host-3", "host-2"))
	second.Repeat(manual.Typed("! systemctl is-active raftlease"))
	second.Fail(manual.Typed("systemctl is-enabled raftlease"))
	first.Repeat(health.Inside("! %s"), "1 of 1", "its list has 3 founders")

	runOn([]*host{second, fourth}, manual.Typed("systemctl enable --now --no-block raftlease"))
	first.Repeat(health, healthy)
	replace := page.Section(s.t, "Replacing a disk", 2)
	for range 2 {
		second.Run(loseDisk)
		second.Do("mkdir /var/lib/raftlease && mount -t tmpfs -o mode=755 disk /var/lib/raftlease")
		second.Run(replace[0])
		second.Repeat(replace[1], healthy)
		second.Do("systemctl power-off && umount /var/lib/raftlease")
	}
	first.wantCursor("today", 0)
}
