package kube

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Advise implements cluster.Adviser. It returns "" if the API server does not respond.
func (r *registry) Advise(ctx context.Context, place string) string {
	namespace, err := r.api.namespace()
	if err != nil {
		return ""
	}
	switch kind, name, _ := parsePlace(place); kind {
	case strings.ToLower(pods.kind):
		return r.adviseOnPod(ctx, namespace, name)
	case strings.ToLower(claims.kind):
		return r.adviseOnClaim(ctx, namespace, name)
	}
	return ""
}

func (r *registry) adviseOnPod(ctx context.Context, namespace, name string) string {
	var p pod
	found, err := r.api.get(ctx, pods, name, &p)
	switch {
	case err != nil || !found || p.terminated():
		return ""
	case p.rejected():
		return fmt.Sprintf("the kubelet has rejected pod %s, and its vote will count as lost within %v", name, rejectionGrace)
	case p.unreachable():
		return fmt.Sprintf("machine %[1]s of pod %[2]s does not respond: start it, or if you are certain that it is powered off, "+
			"run `kubectl taint node %[1]s node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`, "+
			"which deletes the machine's pods, and can lose the lease data unless they have persistent volumes", p.Spec.NodeName, name)
	case p.hasCondition("Ready", "True"):
		return fmt.Sprintf("Kubernetes reports pod %s as ready: if that does not change within a minute, "+
			"check that network policies let the replicas reach each other and that they have the same secret", name)
	}
	return fmt.Sprintf("pod %[1]s is not ready: see `kubectl describe pod %[1]s -n %[2]s`", name, namespace)
}

// unreachable reports whether the control plane has lost contact with the pod's machine. The control plane then sets
// the condition Ready to False, while ContainersReady keeps the kubelet's last report. An unmet readiness gate has the
// same effect, so a pod with readiness gates counts as unreachable only once it is being evicted.
func (p *pod) unreachable() bool {
	evicted := slices.ContainsFunc(p.Status.Conditions, func(c condition) bool { return c.Reason == "DeletionByTaintManager" })
	return p.hasCondition("Ready", "False") && (evicted || (p.hasCondition("ContainersReady", "True") && len(p.Spec.ReadinessGates) == 0))
}

func (p *pod) hasCondition(kind, status string) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c condition) bool { return c.Type == kind && c.Status == status })
}

func (r *registry) adviseOnClaim(ctx context.Context, namespace, claim string) string {
	self, err := r.ownPod(ctx)
	if err != nil {
		return ""
	}
	lost := fmt.Sprintf("if the volume is lost for good, run `kubectl delete pvc %s -n %s`, which can lose the lease data", claim, namespace)
	owner := self.statefulSet()
	ordinal := ordinalOf(claim, owner)
	if ordinal < 0 {
		return fmt.Sprintf("start a replica with claim %s, or %s", claim, lost)
	}
	var set statefulSet
	if found, err := r.api.get(ctx, statefulSets, owner, &set); err != nil || !found || set.Spec.Replicas == nil {
		return ""
	}
	switch start := set.Spec.Ordinals.Start; {
	case ordinal < start:
		return fmt.Sprintf("set spec.ordinals.start of StatefulSet %s back to %d, or %s", owner, ordinal, lost)
	case ordinal < start+*set.Spec.Replicas:
		return r.adviseOnPod(ctx, namespace, fmt.Sprint(owner, "-", ordinal))
	}
	// Suggest enough replicas to cover the claims of all voters, so that one command brings all of them back.
	if record, err := r.Load(ctx); err == nil {
		for _, v := range slices.Concat(record.Voters...) {
			_, name, _ := parsePlace(v.Place)
			ordinal = max(ordinal, ordinalOf(name, owner))
		}
	}
	return fmt.Sprintf("the StatefulSet is too small to use claim %s: run `kubectl scale statefulset/%s --replicas=%d -n %s` "+
		"and scale down when the cluster has a leader, or %s", claim, owner, ordinal-set.Spec.Ordinals.Start+1, namespace, lost)
}

// ordinalOf returns the ordinal in the name of a StatefulSet's claim, TEMPLATE-SET-ORDINAL, or -1 for another name.
func ordinalOf(claim, set string) int {
	i := strings.LastIndex(claim, "-")
	ordinal, err := strconv.Atoi(claim[i+1:])
	if err != nil || set == "" || !strings.HasSuffix(claim[:i+1], "-"+set+"-") {
		return -1
	}
	return ordinal
}
