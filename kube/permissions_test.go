package kube

import (
	"slices"
	"testing"

	"github.com/raftlease/raftlease/kube/internal/apitest"
)

// The permissions that the package requires are exactly those that its requests use.
func TestPermissions_MatchRequests(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("orders-0", onClaim, terminating))
	s.Put("persistentvolumeclaims", newClaimForPod("orders-0"))
	r := newRegistry(t, s, "orders-0")
	place, err := r.Place(backgroundCtx, replicaIn(dataDir))
	if err != nil {
		t.Fatal(err)
	}
	r.Find(backgroundCtx, replicaIn(dataDir))
	r.Leaving(backgroundCtx, replicaIn(dataDir))
	r.Gone(backgroundCtx, place)
	record, _ := r.Load(backgroundCtx)
	r.Swap(backgroundCtx, record, newClusterRecord("a"))
	r.Swap(backgroundCtx, newClusterRecord("a"), newClusterRecord("b"))
	var need []apitest.Permission
	for _, on := range []resource{pods, configMaps, claims, statefulSets} {
		for _, verb := range on.verbs {
			need = append(need, apitest.Permission{Group: on.group, Resource: on.plural, Verb: verb})
		}
	}
	used := s.UsedPermissions()
	for _, right := range need {
		if !used[right] {
			t.Errorf("%v is required but never used", right)
		}
		delete(used, right)
	}
	for right := range used {
		t.Errorf("%v is used but not required", right)
	}
	if !slices.Contains(need, apitest.Permission{Group: "apps", Resource: "statefulsets", Verb: "get"}) {
		t.Errorf("rights %v", need)
	}
}
