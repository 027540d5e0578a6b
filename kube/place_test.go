package kube

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/kube/internal/apitest"
)

func TestPlace_OfADirectory(t *testing.T) {
	shownDir, _ := filepath.Abs(dataDir) // differs on Windows
	mounts := func(volumes []object, containers ...[]object) func(_, spec, _ object) {
		return func(_, spec, _ object) {
			all := []object{}
			for _, mounts := range containers {
				all = append(all, object{"volumeMounts": mounts})
			}
			spec["containers"], spec["volumes"] = all, volumes
		}
	}
	at := func(name, path string, more ...string) object {
		m := object{"name": name, "mountPath": path}
		if len(more) > 0 {
			m[more[0]] = more[1]
		}
		return m
	}
	empty, shared := object{"name": "v", "emptyDir": object{}}, object{"name": "w", "persistentVolumeClaim": object{"claimName": "leases-a"}}
	both := []object{empty, shared}
	for name, c := range map[string]struct {
		pod  func(_, spec, _ object)
		want string // the expected place, with its UID replaced by "UID", or a part of the error
	}{
		"a volume at the directory":              {mounts(both, []object{at("v", dataDir)}), "pod/a/UID/v"},
		"a volume above it":                      {mounts(both, []object{at("v", "/var/")}), "pod/a/UID/v/lib/raftlease"},
		"a volume at the root":                   {mounts(both, []object{at("v", "/")}), "pod/a/UID/v/var/lib/raftlease"},
		"a part of a volume":                     {mounts(both, []object{at("v", dataDir, "subPath", "x/y")}), "pod/a/UID/v/x/y"},
		"the inner one of two":                   {mounts(both, []object{at("v", dataDir), at("w", "/var")}), "pod/a/UID/v"},
		"the inner one of two, in another order": {mounts(both, []object{at("w", "/var"), at("v", dataDir)}), "pod/a/UID/v"},
		"a claim":                                {mounts(both, []object{at("w", dataDir), at("v", "/var")}), "persistentvolumeclaim/leases-a/UID"},
		"a part of a claim":                      {mounts(both, []object{at("w", "/var/lib")}), "persistentvolumeclaim/leases-a/UID/raftlease"},
		"one container of two has it":            {mounts(both, []object{at("w", "/x")}, []object{at("v", dataDir)}), "pod/a/UID/v"},
		"both have the same":                     {mounts(both, []object{at("v", dataDir)}, []object{at("v", dataDir)}), "pod/a/UID/v"},
		"an ephemeral volume":                    {mounts([]object{{"name": "v", "ephemeral": object{}}}, []object{at("v", dataDir)}), "pod/a/UID/v"},

		"both have another one": {mounts(both, []object{at("v", dataDir)}, []object{at("w", dataDir)}), "different volumes at " + shownDir},
		"none":                  {mounts(both, []object{at("v", "/x")}), "no volume at " + shownDir + ", so it would lose its data and its vote"},
		"a volume whose path only begins like it": {mounts(both, []object{at("v", "/var/lib/raft")}), "no volume at " + shownDir},
		"a volume in memory":                      {mounts([]object{{"name": "v", "emptyDir": object{"medium": "Memory"}}}, []object{at("v", dataDir)}), "remove medium: Memory"},
		"a path of the host":                      {mounts([]object{{"name": "v", "hostPath": object{"path": "/x"}}}, []object{at("v", dataDir)}), "mount an emptyDir or a persistentVolumeClaim there"},
		"a path that depends on the environment":  {mounts(both, []object{at("w", dataDir, "subPathExpr", "$(POD_NAME)")}), "subPathExpr"},
	} {
		t.Run(name, func(t *testing.T) {
			s := apitest.New(t)
			s.Put("pods", runningPod("a", c.pod))
			s.Put("persistentvolumeclaims", newClaimForPod("a"))
			place, err := newRegistry(t, s, "a").Place(backgroundCtx, replicaIn(dataDir))
			uid := strings.Split(place+"//", "/")[2]
			if got := strings.Replace(place, uid, "UID", 1) + fmt.Sprint(err); !strings.Contains(got, c.want) || (err == nil && got != c.want+"<nil>") {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestPlace_ReportsAllPodProblems(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a", func(metadata, spec, _ object) {
		metadata["labels"] = object{"app": "orders"}
		spec["terminationGracePeriodSeconds"] = 0
	}))
	s.Allow(apitest.Permission{Resource: "pods", Verb: "get"}, apitest.Permission{Resource: "configmaps", Verb: "get"}, apitest.Permission{Resource: "configmaps", Verb: "create"})
	_, err := newRegistry(t, s, "a").Place(backgroundCtx, replicaIn(dataDir))
	for _, want := range []string{
		"label raftlease: orders", "metadata.labels of the pod template",
		"terminationGracePeriodSeconds: 0", "killed before it can hand over its vote",
		`service account "orders"`, "serviceAccountName",
		`- {apiGroups: [""], resources: [pods], verbs: [get, list]}`,
		`- {apiGroups: [""], resources: [configmaps], resourceNames: [raftlease-orders], verbs: [get, update]}`,
		`- {apiGroups: [""], resources: [configmaps], verbs: [create]}`,
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("error %v, want one with %q", err, want)
		}
	}
	if strings.Contains(fmt.Sprint(err), "statefulsets") {
		t.Errorf("error %v asks for permissions that only a StatefulSet needs", err)
	}
}

func TestPlace_FindsItsPod(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	s := apitest.New(t)
	for _, name := range []string{host, "by-variable", "by-token"} {
		s.Put("pods", runningPod(name))
	}
	env := func(r *registry, podName string) *registry {
		r.api.getenv = func(name string) string {
			if name == "POD_NAME" {
				return podName
			}
			return s.Getenv(name)
		}
		return r
	}
	for want, r := range map[string]*registry{
		"by-token":    env(newRegistry(t, s, "by-token"), "by-variable"),
		"by-variable": env(newRegistry(t, s, ""), "by-variable"),
		host:          env(newRegistry(t, s, ""), ""),
	} {
		if place, err := r.Place(backgroundCtx, replicaIn(dataDir)); !strings.HasPrefix(place, "pod/"+want+"/") || err != nil {
			t.Errorf("got %s, error %v, want pod %s", place, err, want)
		}
	}
	if _, err := env(newRegistry(t, s, ""), "elsewhere").Place(backgroundCtx, replicaIn(dataDir)); err == nil || !strings.Contains(err.Error(), "set the environment variable POD_NAME") {
		t.Errorf("error %v, want one that says how to name the pod", err)
	}
}

// The process of a force-deleted pod may still run. It must not mistake the replacement pod for its own.
func TestPlace_OfAPodThatWasReplaced(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("orders-0"))
	r := newRegistry(t, s, "orders-0")
	s.Delete("pods", "orders-0")
	s.Put("pods", runningPod("orders-0"))
	if place, err := r.Place(backgroundCtx, replicaIn(dataDir)); err == nil {
		t.Errorf("got place %s, which belongs to the replacement pod", place)
	}
}
