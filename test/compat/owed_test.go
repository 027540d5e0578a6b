package compat

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/lease"
)

// A service stops its last replica without a majority, and is rolled back. The latest release opens that directory, and makes
// the owed release.
func TestBinaries_RollbackWithOwedReleases(t *testing.T) {
	for _, logStore := range []raftlease.LogStore{{}, boltstore.New()} {
		t.Run(logStore.String(), func(t *testing.T) {
			t.Parallel()
			p, quiet := newProcessCluster(t, threeNodes...), slog.New(slog.DiscardHandler)
			flags := []string{"--log-store", logStore.String()}
			p.start("b", "current", flags...)
			p.start("c", "current", flags...)
			node, err := raftlease.Open(raftlease.Config{
				ID: "a", Dir: p.DirOf("a"), Listen: p.Addrs["a"], Cluster: raftlease.Founders(p.AddrList()...), LogStore: logStore, Logger: quiet,
			})
			must(t, err)
			defer node.Close()
			p.awaitReady("b", "c")
			job := lease.Job{Name: "owed", TTL: time.Hour, ReleaseTimeout: time.Second, Logger: quiet}
			must(t, lease.Run(testContext(t), node, job, func(ctx context.Context, g lease.Grant) error {
				err := node.Put(ctx, g, []byte("cursor 7"))
				p.Stop("b")
				p.Stop("c")
				eventually(t, "the node has no leader", func() bool { return node.Status().Leader == "" })
				return err
			}), node.Close())

			for _, id := range threeNodes {
				p.start(id, *latestRelease, flags...)
			}
			p.awaitReady(threeNodes...)
			eventually(t, "the latest release has the data, and releases the lease", func() bool {
				r, err := p.client.Get(testContext(t), "owed")
				return err == nil && string(r.Data) == "cursor 7" && !r.Held()
			})
		})
	}
}
