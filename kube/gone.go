package kube

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/raftlease/raftlease/cluster"
)

// Gone implements cluster.Registry.
func (r *registry) Gone(ctx context.Context, place string) (bool, error) {
	kind, name, uid := parsePlace(place)
	switch kind {
	case strings.ToLower(pods.kind):
		var p pod
		found, err := r.api.get(ctx, pods, name, &p)
		if err != nil {
			return false, err
		}
		deleted := !found || p.Metadata.UID != uid
		return deleted || p.terminated() || (p.rejected() && r.rejectionIsFinal(ctx, uid)), nil
	case strings.ToLower(claims.kind):
		var claim objectHeader
		found, err := r.api.get(ctx, claims, name, &claim)
		return err == nil && (!found || claim.Metadata.UID != uid), err
	}
	return false, fmt.Errorf("invalid place %q, want pod/NAME/UID or persistentvolumeclaim/NAME/UID", place)
}

// Leaving implements cluster.Registry.
func (r *registry) Leaving(ctx context.Context, self cluster.Replica) (bool, error) {
	p, d, err := r.ownPodAndVolume(ctx, self.Dir)
	switch {
	case err != nil || p.Metadata.DeletionTimestamp == "":
		return false, err // unless the pod is being deleted, its container will restart
	case d.deletedWithPod():
		return true, nil
	}
	return r.removedByScaleDown(ctx, p)
}

// removedByScaleDown reports whether the StatefulSet of p no longer includes p's ordinal. A StatefulSet with zero
// replicas counts as paused, because it will return with all its volumes.
func (r *registry) removedByScaleDown(ctx context.Context, p *pod) (bool, error) {
	owner := p.statefulSet()
	if owner == "" {
		return false, nil
	}
	var set statefulSet
	found, err := r.api.get(ctx, statefulSets, owner, &set)
	if err != nil || !found || set.Spec.Replicas == nil || *set.Spec.Replicas == 0 {
		return false, err
	}
	ordinal, err := strconv.Atoi(strings.TrimPrefix(p.Metadata.Name, owner+"-"))
	return err == nil && (ordinal < set.Spec.Ordinals.Start || ordinal >= set.Spec.Ordinals.Start+*set.Spec.Replicas), err
}

// statefulSet has the fields of a StatefulSet that say which pods it runs.
type statefulSet struct {
	Spec struct {
		Replicas *int `json:"replicas"`
		Ordinals struct {
			Start int `json:"start"`
		} `json:"ordinals"`
	} `json:"spec"`
}
