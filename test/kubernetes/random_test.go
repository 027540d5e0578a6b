//go:build linux

package kubernetes

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"
)

var (
	operations = flag.Int("lab.operations", 0, "number of random operations in TestRandom, over all its sites")
	seed       = flag.Uint64("lab.seed", 0, "seed of their order; 0 picks one")
)

// TestRandom runs operations in random order. After each, the service must become healthy without help,
// except in the states that docs/KUBERNETES.md lists under "When a person must act".
func TestRandom(t *testing.T) {
	if *operations == 0 {
		t.Skip("slow: runs only with -lab and -lab.operations; see make kubernetes-random")
	}
	seed := cmp.Or(*seed, rand.Uint64())
	t.Logf("-lab.seed=%d", seed)
	kinds := []string{deployment, statefulSet, deployment, statefulSet, deployment}
	budget := semaphore.NewWeighted(maxReplicas)
	for i, kind := range kinds {
		t.Run(fmt.Sprint(kind, i+1), func(t *testing.T) {
			t.Parallel()
			w := &walk{site: newSite(t, kind, 5), rand: rand.New(rand.NewPCG(seed, uint64(i))), counts: map[string]int{}, budget: budget}
			w.mesh.Store(i == len(kinds)-1)
			defer func() { t.Log(w.counts) }()
			defer w.reserve(0)
			w.view = w.install()
			for n := i; n < *operations; n += len(kinds) {
				w.step()
			}
		})
	}
}

// walk is a sequence of random operations on one site.
type walk struct {
	*site
	rand   *rand.Rand
	view   view // after the latest operation
	counts map[string]int

	// budget limits the replicas that all sites operate on at once. All pods share the host's CPUs, so without
	// it one site's scale-up would freeze the pods of the others for many seconds.
	budget   *semaphore.Weighted
	reserved int
}

// manyReplicas is the size from which a service is a heavy load for a small host.
const manyReplicas = 8

// reserve replaces the walk's reservation with one for this many replicas, waiting for the budget if necessary.
func (w *walk) reserve(replicas int) {
	if replicas > w.reserved {
		w.reserve(0)
		w.must(w.budget.Acquire(w.t.Context(), int64(replicas)))
	} else {
		w.budget.Release(int64(w.reserved - replicas))
	}
	w.reserved = replicas
}

// operation is one kind of step. The cluster must survive it, unless run returns true.
type operation struct {
	name string
	run  func(w *walk) (mayLoseCluster bool)
}

var allOperations = []operation{
	{"scale", (*walk).rescale},
	{"reinstall", (*walk).reinstall},
	{"rollout", func(w *walk) bool {
		w.rollout()
		return false
	}},
	{"rollback", (*walk).rollBack},
	{"delete a pod", (*walk).deletePod},
	{"delete all pods", func(w *walk) bool {
		w.kubectl("delete", "pods", "--all")
		return w.kind == deployment
	}},
	{"evict", (*walk).evictPod},
	{"drain", func(w *walk) bool {
		w.drain(w.machine(w.victim()))
		return w.aloneInDeployment()
	}},
	{"machine off", func(w *walk) bool { return w.loseMachine(false) }},
	{"network partition", func(w *walk) bool { return w.loseMachine(true) }},
	{"API outage", (*walk).apiOutage},
}

func (w *walk) step() {
	op := allOperations[w.rand.IntN(len(allOperations))]
	// Prefer scaling if there are no replicas, since nothing else makes sense then, and if there are many, since a
	// rollout then takes minutes.
	rolls := op.name == "rollout" || op.name == "rollback"
	if n := w.rand.IntN(10); w.replicas == 0 || n == 0 || w.replicas >= manyReplicas && (n < 6 || rolls) {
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
	w.counts[op.name]++
	w.t.Logf("%s %s, %d to %d replicas: %v", began.Format(clockTime), op.name, replicas, w.replicas, time.Since(began).Round(time.Second))
}

// victim picks the leader, the poller's pod or any pod.
func (w *walk) victim() *pod {
	pods := w.running()
	return []*pod{w.view.leader, w.awaitPoller(), pods[w.rand.IntN(len(pods))]}[w.rand.IntN(3)]
}

// aloneInDeployment reports whether the only copy of the cluster's state dies with one pod.
func (w *walk) aloneInDeployment() bool { return w.kind == deployment && w.replicas == 1 }

func (w *walk) rescale() bool {
	sizes := slices.DeleteFunc([]int{0, 1, 2, 3, 3, 3, 4, 5, 5, 7, 12, maxReplicas}, func(n int) bool { return n == w.replicas })
	size, fromZero := sizes[w.rand.IntN(len(sizes))], w.replicas == 0
	w.reserve(max(w.replicas, size))
	w.resize(size)
	if fromZero {
		w.startVoters()
	}
	return false
}

func (w *walk) reinstall() bool {
	everything := w.rand.IntN(2) == 0
	if everything {
		w.recreateNamespace()
	} else {
		w.uninstall()
	}
	w.apply()
	w.startVoters()
	return everything || w.kind == deployment
}

// startVoters follows the advice to scale up if a StatefulSet has returned without a majority of its voters.
func (w *walk) startVoters() {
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
		w.counts["(needed a person: StatefulSet returned too small)"]++
		w.followAdvice("scale")
		w.settle()
		w.resize(want)
	}
}

func (w *walk) rollBack() bool {
	if w.kind == deployment && w.rand.IntN(2) == 0 { // a StatefulSet never replaces a broken pod by itself
		w.rollBackBrokenRelease()
		return false
	}
	w.kubectl("set", "env", w.workload(), fmt.Sprint("RELEASE=", time.Now().UnixNano()))
	time.Sleep(time.Duration(w.rand.IntN(6000)) * time.Millisecond)
	w.kubectl("rollout", "undo", w.workload())
	return false
}

func (w *walk) deletePod() bool {
	w.kubectl("delete", "pod", w.victim().Metadata.Name)
	return w.aloneInDeployment()
}

// evictPod evicts by node pressure. The pod is not deleted, so its node cannot know that it will not return.
func (w *walk) evictPod() bool {
	w.evict(w.victim())
	return w.aloneInDeployment()
}

// loseMachine powers a machine off or cuts its network, and brings it back.
func (w *walk) loseMachine(partition bool) bool {
	m := w.machine(w.victim())
	votes := 0
	for _, p := range w.view.voters {
		if w.machine(p) == m {
			votes++
		}
	}
	if partition {
		w.logf("cut off %s", m.name)
		m.cut.Store(true)
	} else {
		w.powerOff(m)
	}
	// The service was settled, so the votes are spread as well as the pods allow.
	majority := 2*votes > len(w.view.voters)
	switch {
	case majority:
		w.counts[fmt.Sprintf("(needed the machine back: it had %d of %d voters)", votes, len(w.view.voters))]++
		time.Sleep(8 * time.Second)
	case w.kind == deployment && w.rand.IntN(3) == 0:
		w.settle() // with a replacement pod
	default:
		time.Sleep(3 * time.Second)
		w.awaitPoller()
	}
	m.cut.Store(false)
	w.powerOn(m)
	return majority && w.kind == deployment // a slow host may have evicted the pods meanwhile
}

// apiOutage cuts the pods off from the API server for longer than a TTL. The poller must keep working.
func (w *walk) apiOutage() bool {
	w.api.down.Store(true)
	defer w.api.down.Store(false)
	time.Sleep(8 * time.Second)
	w.awaitPoller()
	return false
}
