// Package kube forms one raftlease cluster from the pods of a Kubernetes workload, and keeps it
// together as pods are added, replaced and removed. Pass [Cluster] to raftlease.Open in every replica:
//
//	node, err := raftlease.Open(raftlease.Config{
//		Dir: "/var/lib/raftlease", Listen: ":7400", Secret: os.Getenv("RAFTLEASE_SECRET"),
//		Cluster: kube.Cluster("orders"),
//	})
//
// The package calls the API server over HTTPS as the pod's service account. In this example, the
// replicas are the pods with the label raftlease=orders in the same namespace. The cluster record,
// which names the current cluster and its voters (the members that count toward a Raft majority), is
// the ConfigMap raftlease-orders. docs/KUBERNETES.md explains what a pod needs; deploy/kubernetes has
// the manifests.
//
// # When a volume counts as lost
//
// A voter's volume counts as lost only on the evidence of an uncached API object. An emptyDir is lost
// when its pod no longer exists, all its containers have terminated for good, or the kubelet has
// rejected the pod. A PersistentVolumeClaim is lost when it no longer exists. A terminating pod
// still counts as a voter, and so does every pod on an unreachable machine.
//
// # What is not guaranteed
//
// Force-deleting a pod, deleting its Node or tainting the Node as out of service declares the volume
// lost. If the machine is in fact still running, two clusters can exist and grant the same lease.
// Only fencing tokens protect a resource then.
package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// clusterLabel is the label that every replica's pod must have. Its value is the name of the cluster.
const clusterLabel = "raftlease"

// Cluster returns the value for raftlease.Config.Cluster that joins the pods labelled raftlease=name in
// this pod's namespace into one cluster. Give each service its own name.
//
// A name has 1 to 63 lower-case letters, digits and hyphens, and starts and ends with a letter or
// digit. Cluster itself does no I/O and checks nothing: raftlease.Open fails if the name is invalid or
// the process does not run in a pod.
func Cluster(name string) cluster.Cluster {
	return cluster.Recorded(&registry{name: name, api: apiClient{
		credentialsDir: serviceAccountDir, getenv: os.Getenv, timeout: 15 * time.Second, keepAlive: 30 * time.Second,
	}})
}

// registry is the cluster.Registry of a pod.
type registry struct {
	name       string
	api        apiClient
	rejections rejections
	latest     atomic.Pointer[configMap] // as last read or written; never modified
}

var (
	_ cluster.Registry  = (*registry)(nil)
	_ cluster.Validator = (*registry)(nil)
	_ cluster.Locator   = (*registry)(nil)
	_ cluster.Adviser   = (*registry)(nil)
)

// String returns the cluster in the syntax of the raftlease command's --cluster flag.
func (r *registry) String() string { return "kube:" + r.name }

var validName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// Validate implements cluster.Validator.
func (r *registry) Validate() error {
	switch {
	case !validName.MatchString(r.name):
		return errors.New("1 to 63 lower-case letters, digits and hyphens, with a letter or digit at both ends")
	case r.api.getenv("KUBERNETES_SERVICE_HOST") == "":
		return errors.New("to run in a pod, where KUBERNETES_SERVICE_HOST is set; elsewhere use cluster.Founders, or cluster.Alone for a single process")
	}
	return nil
}

func (r *registry) checkConfig() error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("kube.Cluster(%q): want %w", r.name, err)
	}
	return nil
}

// configMapName returns the name of the ConfigMap that holds the cluster record.
func (r *registry) configMapName() string { return "raftlease-" + r.name }

// Find implements cluster.Registry. The API server may respond from its cache. A follower sends no request: if
// every replica listed all pods, the traffic would grow with the square of their number.
func (r *registry) Find(ctx context.Context, self cluster.Replica) (addresses []string, err error) {
	if err := r.checkConfig(); err != nil {
		return nil, err
	}
	if self.Following {
		return []string{self.Address}, nil
	}
	_, port, err := net.SplitHostPort(self.Address)
	if err != nil {
		return nil, err
	}
	namespace, err := r.api.namespace()
	if err != nil {
		return nil, err
	}
	query := url.Values{"labelSelector": {clusterLabel + "=" + r.name}, "limit": {"500"}, "resourceVersion": {"0"}}
	for {
		var page struct {
			Kind     string `json:"kind"`
			Metadata struct {
				Continue string `json:"continue"`
			} `json:"metadata"`
			Items []pod `json:"items"`
		}
		body, err := r.api.do(ctx, http.MethodGet, pods.path(namespace)+"?"+query.Encode(), nil)
		if err == nil {
			err = json.Unmarshal(body, &page)
		}
		if err == nil && page.Kind != "PodList" {
			err = fmt.Errorf("unexpected response: kind %q, want PodList", page.Kind)
		}
		if err != nil {
			return nil, fmt.Errorf("list pods in namespace %s: %w", namespace, pods.addAdvice(err, r.configMapName()))
		}
		for _, p := range page.Items {
			if p.Status.PodIP != "" && p.Status.Phase != "Failed" && p.Status.Phase != "Succeeded" {
				addresses = append(addresses, net.JoinHostPort(p.Status.PodIP, port))
			}
		}
		if page.Metadata.Continue == "" {
			return addresses, nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}

// Place implements cluster.Registry. A place is the identity of the volume that holds the data directory:
// pod/NAME/UID/VOLUME for a volume that is deleted with its pod, and persistentvolumeclaim/NAME/UID for one that
// outlives it.
func (r *registry) Place(ctx context.Context, self cluster.Replica) (string, error) {
	p, d, err := r.ownPodAndVolume(ctx, self.Dir)
	if err != nil {
		return "", err
	}
	if err := r.validatePod(ctx, p, d); err != nil {
		return "", err
	}
	if d.deletedWithPod() {
		return formatPlace(pods.kind, p.Metadata, d.volume.Name, d.subPath), nil
	}
	var claim objectHeader
	found, err := r.api.get(ctx, claims, d.volume.Claim.Name, &claim)
	if err == nil && !found {
		err = fmt.Errorf("PersistentVolumeClaim %q not found", d.volume.Claim.Name)
	}
	return formatPlace(claims.kind, claim.Metadata, d.subPath), err
}

// Locate implements cluster.Locator. Reading a Node would need a ClusterRole, so the zone is the label
// that Kubernetes copies from the Node to the pod, where it does.
func (r *registry) Locate(ctx context.Context, _ cluster.Replica) (cluster.Location, error) {
	p, err := r.ownPod(ctx)
	if err != nil {
		return cluster.Location{}, err
	}
	return cluster.Location{Machine: p.Spec.NodeName, Zone: p.Metadata.Labels["topology.kubernetes.io/zone"]}, nil
}

// parsePlace splits a result of Place. It returns empty strings if a part is missing.
func parsePlace(place string) (kind, name, uid string) {
	parts := strings.SplitN(place, "/", 4)
	if len(parts) < 3 || parts[1] == "" || parts[2] == "" {
		return "", "", ""
	}
	return parts[0], parts[1], parts[2]
}

func formatPlace(kind string, m metadata, inside ...string) string {
	return strings.TrimSuffix(strings.Join(append([]string{strings.ToLower(kind), m.Name, m.UID}, inside...), "/"), "/")
}

// ownPodAndVolume returns the pod of this process, and the volume that contains dir.
func (r *registry) ownPodAndVolume(ctx context.Context, dir string) (*pod, dataVolume, error) {
	if err := r.checkConfig(); err != nil {
		return nil, dataVolume{}, err
	}
	p, err := r.ownPod(ctx)
	if err != nil {
		return nil, dataVolume{}, err
	}
	d, err := p.findDataVolume(dir)
	return p, d, err
}

// validatePod returns an error that lists everything that the pod lacks, and how to fix it.
func (r *registry) validatePod(ctx context.Context, p *pod, d dataVolume) error {
	var problems []error
	if got := p.Metadata.Labels[clusterLabel]; got != r.name {
		problems = append(problems, fmt.Errorf("pod %s has no label %s: %s, so the other replicas cannot find it: add the label to metadata.labels of the pod template",
			p.Metadata.Name, clusterLabel, r.name))
	}
	if grace := p.Spec.TerminationGracePeriodSeconds; grace != nil && *grace == 0 {
		problems = append(problems, fmt.Errorf("pod %s has terminationGracePeriodSeconds: 0, so it would be killed before it can hand over its vote: "+
			"remove the field, or set it to the seconds that its jobs need to stop plus 25", p.Metadata.Name))
	}
	return errors.Join(append(problems, r.checkPermissions(ctx, p, d))...)
}

// Gone implements cluster.Registry.
func (r *registry) Gone(ctx context.Context, place string) (bool, error) {
	kind, name, uid := parsePlace(place)
	switch kind {
	case strings.ToLower(pods.kind):
		var p pod
		found, err := r.api.get(ctx, pods, name, &p)
		return err == nil && (!found || p.Metadata.UID != uid || p.terminated() || p.rejected() && r.rejections.graceExpired(uid)), err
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
		return false, err // only the container stops, and it will restart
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
