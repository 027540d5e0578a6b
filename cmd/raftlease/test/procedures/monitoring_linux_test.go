package procedures

import "github.com/raftlease/raftlease/internal/testkit/manual"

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
