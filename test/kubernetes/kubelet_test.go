//go:build linux

package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// machine is a Kubernetes Node. Tests set its fields to inject faults, and the workers of its pods react to them.
type machine struct {
	name, zone    string
	poweredOff    atomic.Bool  // the machine has no power
	networkCut    atomic.Bool  // the machine runs, but has no network
	rejectsPods   atomic.Bool  // after a reboot, the kubelet rejects the pods that it had
	powerCutCount atomic.Int32 // the number of power cuts so far
}

func (m *machine) powerOff() {
	m.poweredOff.Store(true)
	m.powerCutCount.Add(1)
}

func (m *machine) reachable() bool { return !m.poweredOff.Load() && !m.networkCut.Load() }

// register creates the Node and the Lease for its heartbeats.
func (m *machine) register(site string) error {
	labels := object{"kubernetes.io/hostname": m.name, "topology.kubernetes.io/zone": m.zone, "site": site}
	return errors.Join(
		lab.call(http.MethodPost, "/api/v1/nodes", object{"metadata": object{"name": m.name, "labels": labels}}, nil),
		lab.call(http.MethodPost, nodeLeases, object{"metadata": object{"name": m.name}}, nil),
	)
}

const nodeLeases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"

// sendHeartbeats renews the Node's Lease while the machine is reachable. It also reports the Node as ready: at the
// start, after an outage, and once a minute in case the control plane has missed heartbeats.
func (m *machine) sendHeartbeats(ctx context.Context) {
	var renewed, reported time.Time
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		if !m.reachable() {
			renewed, reported = time.Time{}, time.Time{}
			continue
		}
		if time.Since(renewed) < 5*time.Second {
			continue
		}
		renewed = time.Now()
		now := renewed.UTC().Format("2006-01-02T15:04:05.000000Z")
		err := lab.call(http.MethodPatch, nodeLeases+"/"+m.name, object{"spec": object{"renewTime": now}}, nil)
		if err == nil && time.Since(reported) > time.Minute {
			capacity := object{"cpu": "8", "memory": "32Gi", "pods": "110"}
			reported, err = renewed, lab.call(http.MethodPatch, "/api/v1/nodes/"+m.name+"/status", object{"status": object{
				"capacity": capacity, "allocatable": capacity, "conditions": []object{{"type": "Ready", "status": "True", "lastHeartbeatTime": now}},
			}}, nil)
		}
		if err != nil {
			reported = time.Time{}
		}
	}
}

// pod has the fields of a Pod that the lab reads.
type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		DeletionGracePeriodSeconds   int
		Labels                       map[string]string
	}
	Spec struct {
		NodeName, ServiceAccountName string
		RestartPolicy                string
		SecurityContext              struct{ RunAsUser, RunAsGroup uint32 }
		InitContainers, Containers   []container
		Volumes                      []struct {
			Name                  string
			Projected             *struct{}
			PersistentVolumeClaim *struct{ ClaimName string }
		}
	}
	Status struct {
		Phase, PodIP      string
		Conditions        []struct{ Type, Status string }
		ContainerStatuses []struct{ RestartCount int }
	}
}

func (p *pod) terminated() bool { return p.Status.Phase == "Failed" || p.Status.Phase == "Succeeded" }

func (p *pod) ready() bool {
	return slices.Contains(p.Status.Conditions, struct{ Type, Status string }{"Ready", "True"})
}

// kubelet stands in for the kubelets of all machines of a site.
type kubelet struct {
	site       *site
	running    sync.WaitGroup
	stdinByPod sync.Map // the io.WriteCloser of each container with stdin, by the pod's name

	mu      sync.Mutex
	pods    map[string]*pod    // by UID, as the API server has them
	workers map[string]*worker // by the pod's UID
}

// run lists and watches the site's pods until ctx ends, and then kills the pods.
func (k *kubelet) run(ctx context.Context) {
	defer k.running.Wait()
	for _, m := range k.site.machines {
		k.running.Go(func() { m.sendHeartbeats(ctx) })
	}
	for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
		var list struct {
			Metadata struct{ ResourceVersion string }
			Items    []*pod
		}
		if lab.call(http.MethodGet, k.site.apiPath("pods"), nil, &list) != nil {
			continue
		}
		k.mu.Lock()
		clear(k.pods)
		for _, p := range list.Items {
			k.notePod(ctx, p)
		}
		k.mu.Unlock()
		k.watch(ctx, list.Metadata.ResourceVersion)
	}
}

func (k *kubelet) watch(ctx context.Context, version string) {
	body, err := lab.openRequest(ctx, http.MethodGet, k.site.apiPath("pods")+"?watch=1&resourceVersion="+version, nil)
	if err != nil {
		return
	}
	defer body.Close()
	for events := json.NewDecoder(body); ; {
		var event struct {
			Type   string
			Object *pod
		}
		if events.Decode(&event) != nil || event.Type == "ERROR" {
			return
		}
		k.mu.Lock()
		k.notePod(ctx, event.Object)
		if event.Type == "DELETED" {
			delete(k.pods, event.Object.Metadata.UID)
		}
		k.mu.Unlock()
	}
}

// notePod records a pod, and starts its worker once it is scheduled. k.mu is held.
func (k *kubelet) notePod(ctx context.Context, p *pod) {
	uid := p.Metadata.UID
	k.pods[uid] = p
	if p.Spec.NodeName != "" && k.workers[uid] == nil {
		w := &worker{site: k.site, machine: k.site.machine(p), pod: p, dir: lab.statePath("pods/" + uid)}
		k.workers[uid] = w
		k.running.Go(func() { w.run(ctx) })
	}
}

// get returns the latest version of a pod, or nil if it was deleted.
func (k *kubelet) get(uid string) *pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.pods[uid]
}

// list returns all pods of the site, sorted by name.
func (k *kubelet) list() []*pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.SortedFunc(maps.Values(k.pods), func(a, b *pod) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
}

// evict ends a pod as the kubelet does under memory pressure: the pod fails, but is not deleted from the API server.
func (k *kubelet) evict(p *pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.workers[p.Metadata.UID].evicted.Store(true)
}

// attach sends input to a pod's container and closes its standard input, as "kubectl attach -i" does through a real kubelet.
func (k *kubelet) attach(pod string, input io.Reader) error {
	value, _ := k.stdinByPod.Load(pod)
	stdin, ok := value.(io.WriteCloser)
	if !ok {
		return fmt.Errorf("pod %s has started no container with stdin", pod)
	}
	_, err := io.Copy(stdin, input)
	return errors.Join(err, stdin.Close())
}
