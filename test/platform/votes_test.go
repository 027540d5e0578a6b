package platform

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// G5: the cluster survives a scale-down that deletes all its voters, regardless of when the other deleted pods receive
// SIGTERM.
func TestScaleDown_KeepsTheCluster(t *testing.T) {
	for name, c := range map[string]struct {
		from  int
		delay func(int) time.Duration
	}{
		"standbys first":         {12, func(i int) time.Duration { return time.Duration(max(0, 3-i)) * time.Second }},
		"one after the other":    {20, func(i int) time.Duration { return time.Duration(i) * 450 * time.Millisecond }},
		"all at the same moment": {20, atOnce},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() {
				t.Skip("slow")
			}
			onPlatform(t, func(t *testing.T, p *platform) {
				p.addPods(3)
				p.addPods(c.from - 3)
				g, deleted := p.acquire("job", time.Hour), p.awaitVoters(3)
				for _, one := range slices.Backward(p.pods) { // also delete the newest pods, which the leader prefers as voters
					if len(deleted) < c.from-3 && !slices.Contains(deleted, one) {
						deleted = append(deleted, one)
					}
				}
				p.removePods(c.delay, deleted...)
				p.assertRenewable(g)
				p.awaitVoters(3)
			})
		})
	}
}

func locatedAt(machine, zone string) func(*pod) {
	return func(one *pod) { one.location = cluster.Location{Machine: machine, Zone: zone} }
}

func TestVotes_SpreadOverMachinesAndZones(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	onPlatform(t, func(t *testing.T, p *platform) {
		domains := func(of func(cluster.Member) string) func() error {
			return func() error {
				var all []string
				for _, m := range p.pods[0].Status().Members {
					if m.Voter {
						all = append(all, of(m))
					}
				}
				slices.Sort(all)
				if len(all) != 3 || len(slices.Compact(slices.Clone(all))) != 3 {
					return fmt.Errorf("voters are in %q", all)
				}
				return nil
			}
		}
		p.addPods(3, locatedAt("m1", "east"))
		p.awaitVoters(3)
		g := p.acquire("job", time.Hour)
		if got := p.pods[1].Status().CriticalMachine(); got != "m1" {
			t.Errorf("critical machine %q with all voters on m1", got)
		}
		p.addPods(2, locatedAt("m2", "east"))
		p.addPods(1, locatedAt("m3", "east"))
		p.await(domains(func(m cluster.Member) string { return m.Machine }))
		p.addPods(1, locatedAt("m4", "west"))
		p.addPods(1, locatedAt("m5", "north"))
		p.await(domains(func(m cluster.Member) string { return m.Zone }))
		time.Sleep(10 * time.Second)
		before := p.registry.Record()
		time.Sleep(30 * time.Second)
		if after := p.registry.Record(); !after.Equal(before) || p.pods[0].Status().CriticalMachine() != "" {
			t.Errorf("the votes keep moving: %+v, then %+v", before, after)
		}
		p.assertRenewable(g)
	})
}

// G5: a rollout renames the service account, so the registry rejects every old pod.
func TestRollout_WithNewCredentials(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		p.addPods(3)
		voters := p.awaitVoters(3)
		g := p.acquire("job", time.Hour)
		for _, old := range voters {
			old.denyRegistry()
		}
		for _, old := range slices.Backward(voters) { // replace the leader last
			p.addPods(1)
			p.removePods(atOnce, old)
			p.awaitVoters(3)
		}
		p.assertRenewable(g)
	})
}

// A database registry cannot report that a disk is gone. When a node returns with an empty disk, its old server must
// still be removed from the members.
func TestReplacedDisk_IsForgotten(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		p.addPods(3)
		old := p.awaitVoters(3)[2]
		p.dropFromRunning(old)
		old.Close()
		p.addPods(1, func(one *pod) {
			one.Move(old.name)
			one.name, one.cfg.ID = old.name, old.name
			one.host.Network = old.host.Network
		})
		p.await(func() error {
			if all := p.pods[0].Status().Members; len(all) != 3 || slices.ContainsFunc(all, func(m cluster.Member) bool { return !m.Voter || !m.Up() }) {
				return fmt.Errorf("members %+v, want three voters that are up", all)
			}
			return nil
		})
	})
}
