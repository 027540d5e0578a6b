package platform

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// crashAll starts a cluster without disks, and crashes it while the registry is down.
func (p *platform) crashAll(size int, table *clusterTable) []*pod {
	p.addPods(size, table.withoutDisk)
	p.put("checkpoint", []byte("1"))
	p.awaitVoters(size - 1 + size%2)
	time.Sleep(5 * time.Second)
	pods := slices.Clone(p.pods)
	p.stopWithoutRegistry(true, pods...)
	return pods
}

func (p *platform) openNodes(pods ...*pod) {
	for _, one := range pods {
		p.openNode(one)
	}
}

// The members wait for the database. It returns shortly before they are restarted, or during that stop.
func TestReturningDirectory_IsRestartedAsTheDatabaseReturns(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, size := range []int{1, 2, 3} {
		for _, after := range []time.Duration{-2 * time.Second, -time.Second, 0, 2 * time.Second} {
			t.Run(fmt.Sprint(size, " members, after ", after), func(t *testing.T) {
				onPlatform(t, func(t *testing.T, p *platform) {
					pods := p.crashAll(size, new(clusterTable))
					p.openNodes(pods...)
					for _, one := range pods {
						time.AfterFunc(5*time.Second+after, one.allowRegistry)
					}
					time.Sleep(5 * time.Second)
					p.closePods(pods...)
					slices.Reverse(pods)
					p.openNodes(pods...)
					p.assertData("checkpoint", "1")
				})
			})
		}
	}
}

// Each voter in turn is stopped while it waits for a majority. If the directories are then deleted, an operator must say so.
func TestReturningDirectory_IsStoppedWithoutAMajority(t *testing.T) {
	for deleted, want := range map[bool]string{false: "1", true: ""} {
		t.Run(fmt.Sprint("deleted ", deleted), func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				var table clusterTable
				pods := p.crashAll(3, &table)
				for _, one := range pods {
					one.allowRegistry()
					p.closePods(p.openNode(one))
				}
				p.assertLogged("WARN", "keeping this data directory, because the node has not rejoined")
				if deleted {
					p.assertGrantsNothing(p.openNode(p.createPod(table.withoutDisk)))
					table.declareGone(pods...)
					p.acquire("job", time.Second)
				} else {
					p.openNodes(pods...)
				}
				p.assertData("checkpoint", want)
			})
		})
	}
}

// Each voter in turn is the only one that reaches the database. It starts Raft, and is stopped without an election.
func TestReturningDirectory_IsStoppedBeforeAnElection(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	onPlatform(t, func(t *testing.T, p *platform) {
		pods := p.crashAll(3, new(clusterTable))
		p.openNodes(pods...)
		for _, one := range pods {
			one.allowRegistry()
			time.Sleep(10 * time.Second)
			p.closePods(one)
			one.denyRegistry()
			p.openNode(one)
		}
		for _, one := range pods {
			one.allowRegistry()
		}
		p.assertData("checkpoint", "1")
	})
}

// finalRegistry never withdraws a resignation, which cluster.Resigner allows.
type finalRegistry struct{ tableRegistry }

func (r finalRegistry) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	return r.databaseRegistry.Find(ctx, self)
}

// G1: the only voter cannot save, because it has no secret. It stays declared lost, so it returns as a new server.
func TestReturningDirectory_WithAFinalResignation(t *testing.T) {
	for _, ephemeral := range []bool{true, false} {
		t.Run(fmt.Sprint("returns with Ephemeral ", ephemeral), func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				one := p.startVoters(1, func(one *pod) {
					one.cfg.Ephemeral = true
					one.cfg.Cluster = cluster.Recorded(finalRegistry{tableRegistry{databaseRegistry{podRegistry{one}}, new(clusterTable)}})
				})[0]
				resigned := serverOf(one)
				p.closePods(one)
				one.cfg.Ephemeral = ephemeral
				p.await(p.openNode(one).Started)
				p.acquire("job", time.Second)
				if serverOf(one) == resigned {
					t.Error("the server that has resigned runs again")
				}
			})
		})
	}
}

// G1: an operator replaces a lost cluster by deleting its record. The old directory returns, and cannot reach the new
// cluster. It continues with its data once that cluster and its record are gone.
func TestReturningDirectory_ReadsTheRecordOfAnotherCluster(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		var table clusterTable
		old := p.crashAll(1, &table)[0]
		p.registry.SetRecord(cluster.Record{})
		p.addPods(1, table.withoutDisk)
		p.acquire("job", time.Minute)
		other := p.pods[0]
		p.isolate(p.pods, old)
		old.allowRegistry()
		p.assertGrantsNothing(p.openNode(old))
		p.assertLogged("WARN", "to join that cluster, start this node with an empty directory")

		p.closePods(old, other)
		p.registry.SetRecord(cluster.Record{})
		p.openNode(old)
		p.assertData("checkpoint", "1")
	})
}
