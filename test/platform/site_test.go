package platform

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// site is a cluster whose machines keep their addresses and disks.
type site struct {
	*platform
	all []*pod
}

// newSite starts a cluster. kind is "alone", "founders" (three) or "record" (three).
func newSite(p *platform, kind string, options ...func(*pod)) *site {
	s := startSite(p, kind, options...)
	if s.grant() == 0 {
		p.t.Fatal("the cluster grants nothing")
	}
	p.awaitVoters(len(s.all))
	time.Sleep(10 * time.Second)
	return s
}

// startSite is like newSite, but does not wait for the cluster. It also has the kind "table", which is a record in a
// cluster table.
func startSite(p *platform, kind string, options ...func(*pod)) *site {
	s, table := &site{platform: p}, new(clusterTable)
	var addresses []string
	for range map[string]int{"alone": 1, "founders": 3, "record": 3, "table": 3}[kind] {
		one := p.createPod(options...)
		s.all, addresses = append(s.all, one), append(addresses, one.name+":7400")
	}
	for _, one := range s.all {
		switch kind {
		case "alone":
			one.cfg.Cluster = raftlease.Alone()
		case "founders":
			one.cfg.Cluster = raftlease.Founders(strings.Join(addresses, ","))
		case "table":
			one.cfg.Cluster = cluster.Recorded(declaringTable{tableRegistry{databaseRegistry{podRegistry{one}}, table}})
		}
	}
	s.up(s.all...)
	return s
}

func (s *site) up(pods ...*pod) {
	for _, one := range pods {
		s.openNode(one)
	}
}

func (s *site) down() {
	done := make(chan error)
	running := slices.Clone(s.pods)
	for _, one := range running {
		s.dropFromRunning(one)
		go func() { done <- one.Close() }()
	}
	for range running {
		<-done
	}
}

func (s *site) restart(after time.Duration) {
	s.down()
	time.Sleep(after)
	s.up(s.all...)
}

// grant returns the token of a new grant, or 0 if there is none within five minutes.
func (s *site) grant() uint64 {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Minute)
	defer cancel()
	g, err := s.pods[0].AcquireWait(ctx, "job", s.pods[0].Owner(), time.Second)
	if err == nil {
		s.pods[0].Release(ctx, g)
	}
	time.Sleep(time.Millisecond)
	return g.Token
}

func (s *site) grants(n int) (last uint64) {
	for range n {
		last = s.grant()
	}
	return last
}

// copyDisks copies all directories, and returns a function that puts the copies back.
func (s *site) copyDisks() (putBack func()) {
	copies := nodetest.TempDir(s.t)
	for _, one := range s.all {
		if err := os.CopyFS(filepath.Join(copies, one.name), os.DirFS(one.cfg.Dir)); err != nil {
			s.t.Fatal(err)
		}
	}
	return func() {
		for _, one := range s.all {
			os.RemoveAll(one.cfg.Dir)
			if err := os.Rename(filepath.Join(copies, one.name), one.cfg.Dir); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}
