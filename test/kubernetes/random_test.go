//go:build linux

package kubernetes

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

var (
	operationCount = flag.Int("lab.operations", 0, "number of random operations in TestOperations_EndInAHealthyService, over all its sites")
	labSeed        = flag.Uint64("lab.seed", 0, "seed of their order; overrides RAFTLEASE_SEED")
)

// TestOperations_EndInAHealthyService runs operations in random order. After each, the service must become healthy without help,
// except in the states that docs/operations/kubernetes.md lists under "When a person must act".
func TestOperations_EndInAHealthyService(t *testing.T) {
	if *operationCount == 0 {
		t.Skip("slow: runs only with -lab and -lab.operations; see .ci/run kubernetes-all")
	}
	seed := seed.Or(t, *labSeed)
	t.Logf("-lab.seed=%d", seed)
	kinds := []string{deployment, statefulSet, deployment, statefulSet, deployment}
	budget := semaphore.NewWeighted(maxReplicas)
	for i, kind := range kinds {
		t.Run(fmt.Sprint(kind, i+1), func(t *testing.T) {
			t.Parallel()
			w := &randomWalk{site: newSite(t, kind, 5), rand: rand.New(rand.NewPCG(seed, uint64(i))), operationCounts: map[string]int{}, replicaBudget: budget}
			w.injectSidecar.Store(i == len(kinds)-1)
			defer func() { t.Log(w.operationCounts) }()
			defer w.reserve(0)
			w.view = w.install()
			for n := i; n < *operationCount; n += len(kinds) {
				w.step()
			}
		})
	}
}

// randomWalk is a sequence of random operations on one site.
type randomWalk struct {
	*site
	rand            *rand.Rand
	view            clusterView // the state of the cluster after the latest operation
	operationCounts map[string]int

	// replicaBudget limits the total number of replicas that all sites operate on at once. All pods share the host's
	// CPUs, so without a limit one site's scale-up would freeze the pods of the other sites for many seconds.
	replicaBudget    *semaphore.Weighted
	reservedReplicas int
}

// manyReplicas is the number of replicas at which a service becomes a heavy load for a small host.
const manyReplicas = 8

// reserve changes this walk's share of replicaBudget to the given number of replicas. It blocks until the budget allows
// that many.
func (w *randomWalk) reserve(replicas int) {
	if replicas > w.reservedReplicas {
		w.reserve(0)
		w.must(w.replicaBudget.Acquire(w.t.Context(), int64(replicas)))
	} else {
		w.replicaBudget.Release(int64(w.reservedReplicas - replicas))
	}
	w.reservedReplicas = replicas
}

// operation is one kind of step. The cluster must survive it, unless run returns true.
type operation struct {
	name string
	run  func(w *randomWalk) (mayLoseCluster bool)
}

var allOperations = []operation{
	{"scale", (*randomWalk).rescale},
	{"reinstall", (*randomWalk).reinstall},
	{"rollout", func(w *randomWalk) bool {
		w.rollout()
		return false
	}},
	{"rollback", (*randomWalk).rollBack},
	{"delete a pod", (*randomWalk).deletePod},
	{"delete all pods", func(w *randomWalk) bool {
		w.kubectl("delete", "pods", "--all")
		return w.kind == deployment
	}},
	{"evict", (*randomWalk).evictPod},
	{"drain", func(w *randomWalk) bool {
		w.drain(w.machine(w.pickVictim()))
		return w.aloneInDeployment()
	}},
	{"machine off", func(w *randomWalk) bool { return w.loseMachine(false) }},
	{"network partition", func(w *randomWalk) bool { return w.loseMachine(true) }},
	{"API outage", (*randomWalk).cutOffAPIServer},
}

func (w *randomWalk) step() {
	op := allOperations[w.rand.IntN(len(allOperations))]
	// Always scale if there are no replicas, because no other operation makes sense then. Usually scale if there are
	// many replicas, because a rollout then takes minutes.
	rolls := op.name == "rollout" || op.name == "rollback"
	if n := w.rand.IntN(10); w.replicas == 0 || n == 0 || (w.replicas >= manyReplicas && (n < 6 || rolls)) {
		op = allOperations[0]
	}
	if w.replicas < manyReplicas {
		w.reserve(0) // let a waiting site go first
	}
	w.reserve(max(w.replicas, 3))
	began, before, replicas := time.Now(), w.view, w.replicas
	w.logf("operation: %s", op.name)
	mayLoseCluster := op.run(w)
	w.view = w.settle()
	if !mayLoseCluster && before.id != "" && w.view.id != "" {
		w.assertSameCluster(before, w.view)
	}
	w.operationCounts[op.name]++
	w.t.Logf("%s %s, %d to %d replicas: %v", began.Format(timeOfDayLayout), op.name, replicas, w.replicas, time.Since(began).Round(time.Second))
}

// pickVictim returns, at random, the leader's pod, the pod that runs the poller job, or any pod.
func (w *randomWalk) pickVictim() *pod {
	pods := w.runningPods()
	return []*pod{w.view.leader, w.awaitPoller(), pods[w.rand.IntN(len(pods))]}[w.rand.IntN(3)]
}

// aloneInDeployment reports whether the service is a Deployment with one replica. Losing that pod loses the cluster's
// state.
func (w *randomWalk) aloneInDeployment() bool { return w.kind == deployment && w.replicas == 1 }

func (w *randomWalk) rescale() bool {
	sizes := slices.DeleteFunc([]int{0, 1, 2, 3, 3, 3, 4, 5, 5, 7, 12, maxReplicas}, func(n int) bool { return n == w.replicas })
	size, fromZero := sizes[w.rand.IntN(len(sizes))], w.replicas == 0
	w.reserve(max(w.replicas, size))
	w.resize(size)
	if fromZero {
		w.scaleUpIfAdvised()
	}
	return false
}

func (w *randomWalk) reinstall() bool {
	everything := w.rand.IntN(2) == 0
	if everything {
		w.recreateNamespace()
	} else {
		w.uninstall()
	}
	w.apply()
	w.scaleUpIfAdvised()
	return everything || w.kind == deployment
}

// scaleUpIfAdvised handles a StatefulSet that has restarted with fewer replicas than a majority of its voters. It
// scales up as the pods' status advises, and then returns to the intended size.
func (w *randomWalk) scaleUpIfAdvised() {
	if w.kind != statefulSet {
		return
	}
	began, want, advised := time.Now(), w.replicas, false
	w.await("a healthy service, or advice", func() error {
		_, err := w.checkSettled(began)
		advised = err != nil && w.advisedCommand("scale") != nil
		if advised {
			return nil
		}
		return err
	})
	if advised {
		w.operationCounts["(needed a person: StatefulSet returned too small)"]++
		w.followAdvice("scale")
		w.settle()
		w.resize(want)
	}
}

func (w *randomWalk) rollBack() bool {
	if w.kind == deployment && w.rand.IntN(2) == 0 { // a StatefulSet never replaces a broken pod by itself
		w.rollBackBrokenRelease()
		return false
	}
	w.kubectl("set", "env", w.workload(), fmt.Sprint("RELEASE=", time.Now().UnixNano()))
	time.Sleep(time.Duration(w.rand.IntN(6000)) * time.Millisecond)
	w.kubectl("rollout", "undo", w.workload())
	return false
}

func (w *randomWalk) deletePod() bool {
	w.kubectl("delete", "pod", w.pickVictim().Metadata.Name)
	return w.aloneInDeployment()
}

// evictPod evicts a pod as under memory pressure. The pod is not deleted, so its raftlease node cannot know that it
// will not return.
func (w *randomWalk) evictPod() bool {
	w.evict(w.pickVictim())
	return w.aloneInDeployment()
}

// loseMachine powers a machine off or cuts its network, and brings it back.
func (w *randomWalk) loseMachine(partition bool) bool {
	m := w.machine(w.pickVictim())
	votes := 0
	for _, p := range w.view.voters {
		if w.machine(p) == m {
			votes++
		}
	}
	if partition {
		w.logf("cut off %s", m.name)
		m.networkCut.Store(true)
	} else {
		w.powerOff(m)
	}
	// The service was settled, so the votes were already spread over as many machines as possible.
	majority := 2*votes > len(w.view.voters)
	switch {
	case majority:
		w.operationCounts[fmt.Sprintf("(needed the machine back: it had %d of %d voters)", votes, len(w.view.voters))]++
		time.Sleep(8 * time.Second)
	case w.kind == deployment && w.rand.IntN(3) == 0:
		w.settle() // wait for a replacement pod
	default:
		time.Sleep(3 * time.Second)
		w.awaitPoller()
	}
	m.networkCut.Store(false)
	w.powerOn(m)
	return majority && w.kind == deployment // a slow host may have evicted the pods meanwhile
}

// cutOffAPIServer cuts the pods off from the API server for longer than a TTL. The poller must keep working.
func (w *randomWalk) cutOffAPIServer() bool {
	w.api.down.Store(true)
	defer w.api.down.Store(false)
	time.Sleep(8 * time.Second)
	w.awaitPoller()
	return false
}
