package procedures

import (
	"regexp"
	"strings"

	"github.com/raftlease/raftlease/internal/testkit/manual"
)

func rehearseRunbook(s *site, page *manual.Page) {
	hosts := s.startCluster("--max-names 12")
	h := hosts[2]
	h.Run(page.Section(s.t, "First steps", 1)[0], healthy)
	rehearseFullQuota(h, page)

	hosts[0].startHolder("orders/poller", "--owner host-1")
	hosts[1].Do("raftlease run orders/poller --owner host-2 -- sleep 1000 2>/dev/null &")
	move := page.Section(s.t, "Moving a lease", 2)
	h.Repeat(move[0], "host-2")
	h.Run(move[1])
	h.Run(manual.Typed("raftlease get orders/poller"), "host-2")

	h.Run(page.Section(s.t, "Breaking a lease", 1)[0])
	h.Run(manual.Typed("raftlease history orders/poller"), "broken")
}

// rehearseFullQuota fills a quota of 12 names with one team's locks, a client's flat names and two checkpoints.
func rehearseFullQuota(h *host, page *manual.Page) {
	const heading = "A quota is nearly full"
	h.Do(`for key in a b c d e f; do raftlease acquire shop/lock/$key --owner shop-1 --ttl 1h; done
for n in 1 2 3 4; do raftlease acquire import-$n --owner import-1 --ttl 1h; done
for name in mail/old billing/used; do raftlease run $name -- raftlease put $name --data checkpoint41; done`)
	stopHolder := h.startHolder("billing/used", "")
	newLock := manual.Typed("raftlease run billing/new --no-wait -- true")
	h.Fail(newLock, "12")

	h.Run(manual.Typed("raftlease cluster status --limits"), "12 of 12 names")
	h.Do("ln -s /usr/bin/mawk /usr/local/bin/awk") // the host lacks /etc/alternatives
	const culprits = "1 names, 12 bytes: mail*\n4 names, 0 bytes: import-*\n6 names, 0 bytes: shop*"
	h.Run(page.Section(h.t, heading, 1)[0], culprits)
	h.Run(manual.Typed("raftlease ls shop/"), "shop-1")

	printed := regexp.MustCompile("raftlease run NAME[^`]*").FindString(sectionText(h.t, "runbook.md", heading))
	deleteData := func(name string) manual.Block { return manual.Typed("%s", strings.ReplaceAll(printed, "NAME", name)) }
	h.Fail(deleteData("billing/used"), "held") // waiting for the holder would delete its checkpoint after the next deployment
	h.Run(deleteData("mail/old"))
	h.Run(newLock)
	stopHolder()
	h.Run(manual.Typed("raftlease get billing/used --raw"), "checkpoint41")

	h.Do("for key in a b c d e f; do raftlease cluster break shop/lock/$key --yes; done")
}
