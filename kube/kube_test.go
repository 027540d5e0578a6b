package kube

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/kube/internal/apitest"
)

type object = apitest.Object

const dataDir = "/var/lib/raftlease"

var backgroundCtx = context.Background()

// replicaIn returns a replica with this data directory.
func replicaIn(dir string) cluster.Replica {
	return cluster.Replica{Dir: dir, Address: "10.0.0.1:7400"}
}

// runningPod returns the API object of a running pod. Without changes, it is a pod of a Deployment with an
// emptyDir.
func runningPod(name string, changes ...func(metadata, spec, status object)) object {
	metadata := object{"name": name, "labels": object{"raftlease": "orders"}}
	spec := object{
		"serviceAccountName":            apitest.ServiceAccount,
		"terminationGracePeriodSeconds": 30,
		"containers": []object{{"name": "orders", "volumeMounts": []object{
			{"name": "token", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"},
			{"name": "leases", "mountPath": dataDir},
		}}},
		"volumes": []object{{"name": "token", "projected": object{}}, {"name": "leases", "emptyDir": object{}}},
	}
	status := object{"phase": "Running", "podIP": fmt.Sprintf("10.0.0.%d", len(name)), "containerStatuses": []object{
		{"name": "orders", "state": object{"running": object{}}},
	}}
	for _, change := range changes {
		change(metadata, spec, status)
	}
	return object{"kind": "Pod", "apiVersion": "v1", "metadata": metadata, "spec": spec, "status": status}
}

// onClaim makes a pod part of the StatefulSet "orders", with the PersistentVolumeClaim leases-NAME as its volume.
func onClaim(metadata, spec, _ object) {
	spec["volumes"] = []object{{"name": "leases", "persistentVolumeClaim": object{"claimName": "leases-" + metadata["name"].(string)}}}
	metadata["ownerReferences"] = []object{{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "orders", "controller": true}}
}

// terminating marks a pod for deletion. The timestamp must not matter, because clocks differ.
func terminating(metadata, _, _ object) { metadata["deletionTimestamp"] = "2999-01-01T00:00:00Z" }

func newClaimForPod(pod string) object {
	return object{"kind": "PersistentVolumeClaim", "apiVersion": "v1", "metadata": object{"name": "leases-" + pod}}
}

// newRegistry returns the registry of a process that runs in the named pod.
func newRegistry(t testing.TB, s *apitest.Server, pod string) *registry {
	t.Helper()
	return &registry{name: "orders", api: apiClient{credentialsDir: s.WriteCredentials(t, pod), getenv: s.Getenv, timeout: time.Minute, keepAlive: time.Minute}}
}

// threeRegistries returns the registries of three new pods.
func threeRegistries(t testing.TB, s *apitest.Server) (all []cluster.Registry) {
	t.Helper()
	for _, name := range []string{"a", "bb", "ccc"} {
		s.Put("pods", runningPod(name))
		all = append(all, newRegistry(t, s, name))
	}
	return all
}

func TestRegistry(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	clustertest.Run(t, dataDir, func(t testing.TB) []cluster.Registry { return threeRegistries(t, apitest.New(t)) })
}

func TestRegistry_OnAnUnreliableServer(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	clustertest.Run(t, dataDir, func(t testing.TB) []cluster.Registry {
		s := apitest.New(t)
		all := threeRegistries(t, s)
		var n atomic.Int64
		s.InjectFaults(func(*http.Request) apitest.Fault {
			switch n.Add(1) % 29 {
			case 3:
				return apitest.Fault{LoseRequest: true}
			case 7, 19:
				return apitest.Fault{LoseResponse: true}
			case 11:
				return apitest.Fault{TruncateResponse: true}
			case 13:
				return apitest.Fault{Twice: true}
			case 17:
				return apitest.Fault{Status: http.StatusServiceUnavailable, Body: "apiserver not ready"}
			case 23:
				return apitest.Fault{Status: http.StatusTooManyRequests}
			}
			return apitest.Fault{}
		})
		return all
	})
}

func TestCluster_KeepsItsRecordInKubernetes(t *testing.T) {
	r, ok := Cluster("orders").Registry().(*registry)
	if !ok || r.api.credentialsDir != "/var/run/secrets/kubernetes.io/serviceaccount" || r.api.timeout == 0 || r.api.keepAlive == 0 {
		t.Fatalf("registry %+v, want one with the pod's service account and a time-out", r)
	}
}

func TestCluster_RejectsInvalidName(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	for _, name := range []string{"", "Orders", "a b", "-a", "a-", "a/b", "a.b", "ü", strings.Repeat("a", 64)} {
		r := newRegistry(t, s, "a")
		r.name = name
		_, err := r.Place(backgroundCtx, replicaIn(dataDir))
		_, loaded := r.Load(backgroundCtx)
		_, found := r.Find(backgroundCtx, replicaIn(dataDir))
		for _, err := range []error{err, loaded, found, r.Swap(backgroundCtx, cluster.Record{}, cluster.Record{})} {
			if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("kube.Cluster(%q)", name)) {
				t.Errorf("%q: error %v, want one that names the call", name, err)
			}
		}
	}
	r := newRegistry(t, s, "a")
	r.name = strings.Repeat("a", 63)
	if _, err := r.Load(backgroundCtx); err != nil {
		t.Errorf("a name of 63 letters: %v", err)
	}
}

func TestFind(t *testing.T) {
	s := apitest.New(t)
	address := func(ip string) func(_, _, status object) { return func(_, _, status object) { status["podIP"] = ip } }
	phase := func(p string) func(_, _, status object) { return func(_, _, status object) { status["phase"] = p } }
	s.Put("pods", runningPod("a", address("10.0.0.1")))
	s.Put("pods", runningPod("b", address("fd00::2")))
	s.Put("pods", runningPod("c", address("10.0.0.3"), terminating))
	s.Put("pods", runningPod("has ended", phase("Succeeded")))
	s.Put("pods", runningPod("was evicted", phase("Failed")))
	s.Put("pods", runningPod("has no address yet", address(""), phase("Pending")))
	s.Put("pods", runningPod("of another cluster", func(metadata, _, _ object) { metadata["labels"] = object{"raftlease": "orders-2"} }))
	got, err := newRegistry(t, s, "a").Find(backgroundCtx, replicaIn(dataDir))
	if want := []string{"10.0.0.1:7400", "[fd00::2]:7400", "10.0.0.3:7400"}; !slices.Equal(got, want) || err != nil {
		t.Errorf("got %q, error %v, want %q", got, err, want)
	}
}

func TestFind_FiveThousandPods(t *testing.T) {
	const n = 5000
	s := apitest.New(t)
	for i := range n {
		s.Put("pods", runningPod(fmt.Sprintf("p%04d", i), func(_, _, status object) { status["podIP"] = fmt.Sprintf("10.1.%d.%d", i/250, i%250) }))
	}
	r := newRegistry(t, s, "p0000")
	for _, server := range []string{"with a cache", "with pages"} {
		requests := 0
		s.InjectFaults(func(req *http.Request) apitest.Fault {
			requests++
			if query := req.URL.Query(); server == "with pages" && query.Get("resourceVersion") == "0" {
				query.Del("resourceVersion") // a server without a cache ignores it
				req.URL.RawQuery = query.Encode()
			}
			return apitest.Fault{}
		})
		found, err := r.Find(backgroundCtx, replicaIn(dataDir))
		slices.Sort(found)
		if len(slices.Compact(found)) != n || err != nil {
			t.Errorf("%s: %d pods found, error %v, want %d", server, len(found), err, n)
		}
		if want := map[string]int{"with a cache": 1, "with pages": n / 500}[server]; requests != want {
			t.Errorf("%s: %d requests, want %d", server, requests, want)
		}
	}
}

func TestFind_AFollowerSendsNoRequest(t *testing.T) {
	s := apitest.New(t)
	follower := replicaIn(dataDir)
	follower.Following = true
	got, err := threeRegistries(t, s)[0].Find(backgroundCtx, follower)
	if !slices.Equal(got, []string{follower.Address}) || err != nil || s.Connections() != 0 {
		t.Errorf("got %q and error %v with %d connections, want only the replica itself", got, err, s.Connections())
	}
}

func TestLocate(t *testing.T) {
	s := apitest.New(t)
	for _, want := range []cluster.Location{{Machine: "m1", Zone: "eu-1a"}, {Machine: "m2"}} {
		s.Put("pods", runningPod("a", func(metadata, spec, _ object) {
			spec["nodeName"] = want.Machine
			if want.Zone != "" {
				metadata["labels"].(object)["topology.kubernetes.io/zone"] = want.Zone
			}
		}))
		if got, err := newRegistry(t, s, "a").Locate(backgroundCtx, replicaIn(dataDir)); got != want || err != nil {
			t.Errorf("got %+v, error %v, want %+v", got, err, want)
		}
	}
}

func TestCluster_KeepsNoMemoryOfTheCaller(t *testing.T) {
	var request borrow.Buffer
	c := Cluster(request.String("orders"))
	request.Reuse()
	if got := fmt.Sprint(c.Registry()); got != "kube:orders" {
		t.Errorf("got %q, want kube:orders", got)
	}
}
