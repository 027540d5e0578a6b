package kube

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/kube/internal/apitest"
)

// withConditions puts a pod on machine m1 with these values of Ready and ContainersReady.
func withConditions(ready, containersReady string, more ...object) func(_, spec, status object) {
	return func(_, spec, status object) {
		spec["nodeName"] = "m1"
		status["conditions"] = append(more, object{"type": "Ready", "status": ready}, object{"type": "ContainersReady", "status": containersReady})
	}
}

const taintAdvice = "`kubectl taint node m1 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`"

func TestAdvise_OnAPod(t *testing.T) {
	gated := func(_, spec, _ object) { spec["readinessGates"] = []object{{"conditionType": "load-balancer"}} }
	evicted := object{"type": "DisruptionTarget", "status": "True", "reason": "DeletionByTaintManager"}
	for name, c := range map[string]struct {
		pod  object
		want string
	}{
		"its machine is unreachable":      {runningPod("a", withConditions("False", "True")), taintAdvice},
		"it is evicted from that machine": {runningPod("a", gated, terminating, withConditions("False", "False", evicted)), taintAdvice},
		"it is ready":                     {runningPod("a", withConditions("True", "True")), "network policies"},
		"it is ready and terminating":     {runningPod("a", terminating, withConditions("True", "True", evicted)), "network policies"},
		"it crashes":                      {runningPod("a", withConditions("False", "False")), "`kubectl describe pod a -n shop`"},
		"it waits for a readiness gate":   {runningPod("a", gated, withConditions("False", "True")), "kubectl describe"},
		"it was rejected":                 {runningPod("a", rejectedByKubelet), "rejected"},
	} {
		s := apitest.New(t)
		s.Put("pods", c.pod)
		got := newRegistry(t, s, "").Advise(backgroundCtx, "pod/a/uid/leases")
		if !strings.Contains(got, c.want) || strings.Contains(got, "taint") != (c.want == taintAdvice) {
			t.Errorf("%s: advice %q, want %q", name, got, c.want)
		}
	}
}

func TestAdvise_OnAClaim(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("orders-1", onClaim))
	s.Put("pods", runningPod("orders-2", onClaim, withConditions("False", "True")))
	s.Put("statefulsets", object{"kind": "StatefulSet", "metadata": object{"name": "orders"}, "spec": object{"replicas": 2, "ordinals": object{"start": 1}}})
	r := newRegistry(t, s, "orders-1")
	record := newClusterRecord("a")
	record.Voters = [][]cluster.Voter{{{Place: "persistentvolumeclaim/leases-orders-7/uid"}}}
	if err := r.Swap(backgroundCtx, cluster.Record{}, record); err != nil {
		t.Fatal(err)
	}
	for claim, want := range map[string]string{
		"leases-orders-0": "spec.ordinals.start",
		"leases-orders-2": taintAdvice,
		"leases-orders-3": "`kubectl scale statefulset/orders --replicas=7 -n shop`",
		"leases-orders-9": "--replicas=9",
		"5":               "start a replica with claim 5",
		"leases-other-3":  "`kubectl delete pvc leases-other-3 -n shop`",
	} {
		if got := r.Advise(backgroundCtx, "persistentvolumeclaim/"+claim+"/uid"); !strings.Contains(got, want) {
			t.Errorf("%s: advice %q, want %q", claim, got, want)
		}
	}
}
