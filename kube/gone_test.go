package kube

import (
	"testing"

	"github.com/raftlease/raftlease/kube/internal/apitest"
)

// inPhase puts the pod into a phase, with its containers in these states.
func inPhase(phase string, states ...string) func(_, _, status object) {
	return func(_, _, status object) {
		statuses := []object{}
		for _, s := range states {
			statuses = append(statuses, object{"name": "orders", "state": object{s: object{}}})
		}
		status["phase"], status["containerStatuses"] = phase, statuses
	}
}

func withRunningSidecar(_, spec, status object) {
	spec["initContainers"] = []object{{"name": "sidecar", "restartPolicy": "Always"}}
	status["initContainerStatuses"] = []object{{"name": "sidecar", "state": object{"running": object{}}}}
}

func TestGone_APodAndItsEmptyDir(t *testing.T) {
	for name, c := range map[string]struct {
		then func(s *apitest.Server) // what happens to pod a
		gone bool
	}{
		"nothing":                     {func(*apitest.Server) {}, false},
		"it is being deleted":         {updatePod("a", terminating), false},
		"its Node does not respond":   {updatePod("a", terminating, inPhase("Running", "running")), false},
		"its container starts again":  {updatePod("a", inPhase("Running", "waiting")), false},
		"its node was deleted":        {updatePod("a", terminating, inPhase("Failed", "running")), false},
		"it has failed, no statuses":  {updatePod("a", inPhase("Failed")), false},
		"its sidecar still runs":      {updatePod("a", withRunningSidecar, inPhase("Failed", "terminated")), false},
		"its phase is unknown":        {updatePod("a", inPhase("Unknown", "terminated")), false},
		"its containers will restart": {updatePod("a", inPhase("Running", "terminated")), false},
		"it was evicted":              {updatePod("a", inPhase("Failed", "terminated")), true},
		"it has succeeded":            {updatePod("a", inPhase("Succeeded", "terminated")), true},
		"it was deleted":              {func(s *apitest.Server) { s.Delete("pods", "a") }, true},
		"another pod has its name": {func(s *apitest.Server) {
			s.Delete("pods", "a")
			s.Put("pods", runningPod("a"))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := apitest.New(t)
			all := threeRegistries(t, s)
			place, err := all[0].Place(backgroundCtx, replicaIn(dataDir))
			if err != nil {
				t.Fatal(err)
			}
			s.FreezeCache() // a cached response would be wrong
			c.then(s)
			if gone, err := all[1].Gone(backgroundCtx, place); gone != c.gone || err != nil {
				t.Errorf("place %s: gone %v, error %v, want %v", place, gone, err, c.gone)
			}
		})
	}
}

// updatePod returns a function that changes a pod and keeps its UID.
func updatePod(name string, changes ...func(metadata, spec, status object)) func(s *apitest.Server) {
	return func(s *apitest.Server) {
		uid := s.Get("pods", name)["metadata"].(object)["uid"]
		s.Put("pods", runningPod(name, append(changes, func(metadata, _, _ object) { metadata["uid"] = uid })...))
	}
}

func TestGone_AClaimOutlivesItsPods(t *testing.T) {
	s := apitest.New(t)
	all := threeRegistries(t, s)
	s.Put("pods", runningPod("orders-0", onClaim))
	s.Put("persistentvolumeclaims", newClaimForPod("orders-0"))
	place, err := newRegistry(t, s, "orders-0").Place(backgroundCtx, replicaIn(dataDir))
	if err != nil {
		t.Fatal(err)
	}
	gone := func(when string, want bool) {
		t.Helper()
		if gone, err := all[0].Gone(backgroundCtx, place); gone != want || err != nil {
			t.Errorf("%s: place %s gone %v, error %v, want %v", when, place, gone, err, want)
		}
	}
	s.Delete("pods", "orders-0")
	gone("the pod was deleted", false)
	s.Put("pods", runningPod("orders-0", onClaim))
	if again, err := newRegistry(t, s, "orders-0").Place(backgroundCtx, replicaIn(dataDir)); again != place || err != nil {
		t.Errorf("a new pod with the old claim is at %s, error %v, want %s", again, err, place)
	}
	s.Delete("persistentvolumeclaims", "leases-orders-0")
	gone("the claim was deleted", true)
	s.Put("persistentvolumeclaims", newClaimForPod("orders-0"))
	gone("another claim has its name", true)
	if other, err := newRegistry(t, s, "orders-0").Place(backgroundCtx, replicaIn(dataDir)); other == place || err != nil {
		t.Errorf("a new claim is at the place of the old one, %s, error %v", other, err)
	}
}

func TestGone_RejectsInvalidPlace(t *testing.T) {
	s := apitest.New(t)
	r := threeRegistries(t, s)[0]
	for _, place := range []string{"", "a", "pod", "pod/a", "pod//uid", "pod/a/", "node/a/uid", "persistentvolumeclaim//uid/x"} {
		if gone, err := r.Gone(backgroundCtx, place); gone || err == nil {
			t.Errorf("%q: gone %v, error %v, want an error", place, gone, err)
		}
	}
}

func TestLeaving(t *testing.T) {
	set := func(spec object) object {
		return object{"kind": "StatefulSet", "apiVersion": "apps/v1", "metadata": object{"name": "orders"}, "spec": spec}
	}
	noOwner := func(metadata, _, _ object) { delete(metadata, "ownerReferences") }
	type change = func(metadata, spec, status object)
	for name, c := range map[string]struct {
		pod     []change
		set     object // spec of the StatefulSet, nil for none
		leaving bool
	}{
		"an emptyDir, and only the container ends":      {nil, nil, false},
		"an emptyDir, and the pod is deleted":           {[]change{terminating}, nil, true},
		"a claim, and only the container ends":          {[]change{onClaim}, object{"replicas": 1}, false},
		"a claim, and the pod is replaced":              {[]change{onClaim, terminating}, object{"replicas": 3}, false},
		"a claim, and the set is scaled down":           {[]change{onClaim, terminating}, object{"replicas": 2}, true},
		"a claim, and the set is scaled to zero":        {[]change{onClaim, terminating}, object{"replicas": 0}, false},
		"a claim, and the set is deleted":               {[]change{onClaim, terminating}, nil, false},
		"a claim, of a Deployment":                      {[]change{onClaim, noOwner, terminating}, object{"replicas": 1}, false},
		"ordinals that start at 2":                      {[]change{onClaim, terminating}, object{"replicas": 1, "ordinals": object{"start": 2}}, false},
		"ordinals that start above it":                  {[]change{onClaim, terminating}, object{"replicas": 3, "ordinals": object{"start": 3}}, true},
		"ordinals that start at 1, and it gets smaller": {[]change{onClaim, terminating}, object{"replicas": 1, "ordinals": object{"start": 1}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := apitest.New(t)
			s.Put("pods", runningPod("orders-2", c.pod...))
			if c.set != nil {
				s.Put("statefulsets", set(c.set))
			}
			if leaving, err := newRegistry(t, s, "orders-2").Leaving(backgroundCtx, replicaIn(dataDir)); leaving != c.leaving || err != nil {
				t.Errorf("leaving %v, error %v, want %v", leaving, err, c.leaving)
			}
		})
	}
}
