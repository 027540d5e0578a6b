package procedures

import "github.com/raftlease/raftlease/test/kit/manual"

func rehearseMonitoring(s *site, page *manual.Page) {
	h := s.startCluster("--http 127.0.0.1:7480")[0]
	for _, b := range page.Section(s.t, "Cluster health", 2) {
		h.Repeat(b, healthy)
	}
	h.Repeat(page.Section(s.t, "Probes", 1)[0], "ok")
	page.Skip(page.Section(s.t, "Metrics", 1)[0], "it is for a service's module, and needs the module proxy")
}

func rehearseCPUStarvation(s *site, page *manual.Page) {
	h := s.startCluster("--http :7480")[0]
	h.Run(page.Section(s.t, "Finding and fixing it", 1)[0], "raftlease_scheduling_delay_seconds")
}

func rehearseRunbook(s *site, page *manual.Page) {
	hosts := s.startCluster()
	h := hosts[2]
	h.Run(page.Section(s.t, "First steps", 1)[0], healthy)

	hosts[0].startHolder("orders/poller", "--owner host-1")
	hosts[1].Do("raftlease run orders/poller --owner host-2 -- sleep 1000 2>/dev/null &")
	move := page.Section(s.t, "Moving a lease", 2)
	h.Repeat(move[0], "host-2")
	h.Run(move[1])
	h.Run(manual.Typed("raftlease get orders/poller"), "host-2")

	h.Run(page.Section(s.t, "Breaking a lease", 1)[0])
	h.Run(manual.Typed("raftlease history orders/poller"), "broken")
}
