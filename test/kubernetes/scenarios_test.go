//go:build linux

package kubernetes

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

// assertSameCluster fails the test if the cluster was lost and formed again, which loses the data stored with
// leases.
func (s *site) assertSameCluster(before, after clusterView) {
	s.t.Helper()
	if before.id != after.id {
		s.t.Errorf("cluster %s was replaced by cluster %s", before.id, after.id)
	}
}

// TestOperations_KeepTheCluster runs ordinary operations that could make a service lose its cluster. Every scenario begins with a first
// install, in which the pods learn their addresses late.
func TestOperations_KeepTheCluster(t *testing.T) {
	for _, c := range []struct {
		name, kind string
		machines   int
		run        func(s *site)
	}{
		{"OnlyVoterLosesItsMachine", deployment, 3, onlyVoterLosesItsMachine},
		{"KubeletsRejectPods", deployment, 3, kubeletsRejectPods},
		{"RolloutsKeepVotesApart", deployment, 3, rolloutsKeepVotesApart},
		{"ScaleToZeroAndReinstall", deployment, 3, scaleToZeroAndReinstall},
		{"StatefulSet", statefulSet, 3, statefulSetReturnsTooSmall},
		{"RenamedServiceAccount", deployment, 3, renamedServiceAccount},
		{"NodeStopsInARunningService", deployment, 3, nodeStopsInARunningService},
		{"Sidecar", deployment, 3, rolloutWithSidecar},
		{"DrainEvictAndRollBack", deployment, 4, drainEvictAndRollBack},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(newSite(t, c.kind, c.machines))
		})
	}
}

func rolloutsKeepVotesApart(s *site) {
	before := s.install()
	var v clusterView
	for range 2 {
		s.kubectl("rollout", "restart", s.workload())
		v = s.settle()
		if n := countDistinct(v.voters, func(p *pod) string { return p.Spec.NodeName }); n != 3 {
			s.t.Fatalf("the voters are on %d machines\n%s", n, s.describe())
		}
	}
	s.powerOff(s.machine(v.leader))
	s.awaitPoller()
	s.assertSameCluster(before, s.settle())
}

func rolloutWithSidecar(s *site) {
	s.injectSidecar.Store(true)
	s.assertSameCluster(s.install(), s.rollout())
}

// A released lease with a TTL of an hour must not delay the next cluster, which starts with the lease data, also after
// "kubectl delete -k". The oracle checks that tokens increase from each generation to the next, and after the cluster record is lost.
func scaleToZeroAndReinstall(s *site) {
	s.install()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	c := s.client()
	grant, err := c.Acquire(ctx, "report", "lab", time.Hour)
	s.must(err)
	s.must(c.Release(ctx, grant))
	s.must(c.Close())
	checkStateKept := s.markState()
	for _, stop := range []func(){func() { s.scale(0) }, s.uninstall} {
		stop()
		began := time.Now()
		s.apply()
		s.awaitPoller()
		s.t.Logf("the first grant came %v after the scale-up", time.Since(began).Round(100*time.Millisecond))
		s.settle()
		checkStateKept()
	}
	s.recreateNamespace()
	s.install()
}

// Two of three machines reboot. Each other replica may restart once, to leave the lost cluster.
func kubeletsRejectPods(s *site) {
	voters := s.install().voters[:2]
	for _, p := range voters {
		s.machine(p).rejectsPods.Store(true)
	}
	s.powerOff(s.machine(voters[0]), s.machine(voters[1]))
	s.powerOn(s.machines...)
	s.awaitTermination(voters[0])
	s.awaitTermination(voters[1])
	rejected := time.Now()
	s.await("a new grant of the poller", func() error { return s.oracle.grantedSince("poller", rejected) })
	s.t.Logf("the first grant came %v after the rejections", time.Since(rejected).Round(time.Second))
	s.settle()
	for _, p := range s.runningPods() {
		if n := p.Status.ContainerStatuses[0].RestartCount; n > 1 {
			s.t.Errorf("pod %s has restarted %d times", p.Metadata.Name, n)
		}
	}
	if st, err := fetchStatus(s.runningPods()[0]); err != nil || !slices.ContainsFunc(st.Warnings, isDataLoss) {
		s.t.Errorf("warnings %+v, error %v, want one of lost data", st.Warnings, err)
	}
}

// The old pods' tokens become invalid before the first new pod starts.
func renamedServiceAccount(s *site) {
	before := s.install()
	s.kubectl("create", "serviceaccount", "renamed")
	s.kubectl("create", "rolebinding", "renamed", "--role=orders", "--serviceaccount="+s.name+":renamed")
	s.kubectl("delete", "serviceaccount", "orders")
	time.Sleep(11 * time.Second) // the API server caches a successful authentication for 10 s
	s.kubectl("set", "serviceaccount", s.workload(), "renamed")
	s.assertSameCluster(before, s.settle())
}

// A StatefulSet restarts with one of its three volumes, which is not a majority. The pod's status must name the kubectl
// command that restores the quorum.
func statefulSetReturnsTooSmall(s *site) {
	before := s.install()
	s.rollout()
	s.scale(0)
	s.resize(1)
	s.followAdvice("scale")
	s.settle()
	s.assertSameCluster(before, s.scale(1))
}

// A service with two replicas has one voter. If the voter's machine fails, only an operator can confirm that it is
// really off.
func onlyVoterLosesItsMachine(s *site) {
	s.install()
	s.powerOff(s.machine(s.scale(2).voters[0]))
	s.followAdvice("taint")
	s.settle()
}

// A node stops when it is removed from its cluster. The liveness probe must restart its container.
func nodeStopsInARunningService(s *site) {
	s.apply()
	s.kubectl("set", "image", s.workload(), "orders=example.com/orders:keep-serving")
	before := s.settle()
	victim := before.voters[0]
	if victim == before.leader {
		victim = before.voters[1]
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	s.must(s.client().RemoveMember(ctx, victim.Metadata.Name))
	s.await("a restart", func() error {
		if s.kubelet.get(victim.Metadata.UID).Status.ContainerStatuses[0].RestartCount == 0 {
			return errors.New("the container has not restarted")
		}
		return nil
	})
	s.assertSameCluster(before, s.settle())
}

func drainEvictAndRollBack(s *site) {
	before := s.install()
	s.drain(s.machine(before.leader))
	s.evict(s.awaitPoller())
	s.assertSameCluster(before, s.rollBackBrokenRelease())
}

// Leases fail over without the API server. This test stops the API server that all sites share, so it does not run in
// parallel.
func TestAPIServerOutage(t *testing.T) {
	s := newSite(t, deployment, 3)
	before := s.install()
	m := s.machine(s.awaitPoller())
	func() {
		lab.killAPIServer()
		defer func() { s.must(lab.startAPIServer()) }()
		s.powerOff(m)
		s.awaitPoller()
	}()
	s.powerOn(m)
	s.assertSameCluster(before, s.settle())
}

// This test does not run in parallel, because its many replicas keep a small host busy.
func TestScaleUpAndDown(t *testing.T) {
	s := newSite(t, deployment, 3)
	s.install()
	small := s.idleTraffic()
	before := s.scale(maxReplicas)
	if large := s.idleTraffic(); large > 10*small {
		t.Errorf("8 times the replicas cause %.0f times the API traffic, want at most 10", large/small)
	}

	// A ReplicaSet knows nothing about votes. A low deletion cost makes it delete all voters first, which is the worst
	// case.
	for _, p := range before.voters {
		s.kubectl("annotate", "pod", p.Metadata.Name, "controller.kubernetes.io/pod-deletion-cost=-1")
	}
	s.assertSameCluster(before, s.scale(3))
	for _, p := range s.runningPods() {
		if n := p.Status.ContainerStatuses[0].RestartCount; n > 0 {
			t.Errorf("pod %s has restarted %d times", p.Metadata.Name, n)
		}
	}
}

// idleTraffic measures the traffic between the pods and the API server, in kB/s with TLS.
func (s *site) idleTraffic() float64 {
	const window = 20 * time.Second // covers four of the leader's rounds of probes
	time.Sleep(5 * time.Second)
	bytes, connections := s.api.bytes.Load(), s.api.connections.Load()
	time.Sleep(window)
	rate := float64(s.api.bytes.Load()-bytes) / 1000 / window.Seconds()
	s.t.Logf("%d replicas: %.1f kB/s, %d new connections in %v", s.replicas, rate, s.api.connections.Load()-connections, window)
	return rate
}
