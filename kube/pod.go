package kube

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// pod has the fields of a Pod that this package uses.
type pod struct {
	Metadata metadata `json:"metadata"`
	Spec     struct {
		NodeName                      string      `json:"nodeName"`
		ServiceAccountName            string      `json:"serviceAccountName"`
		Containers                    []container `json:"containers"`
		InitContainers                []container `json:"initContainers"`
		Volumes                       []volume    `json:"volumes"`
		ReadinessGates                []struct{}  `json:"readinessGates"`
		TerminationGracePeriodSeconds *int64      `json:"terminationGracePeriodSeconds"`
	} `json:"spec"`
	Status struct {
		Phase                 string            `json:"phase"`
		Message               string            `json:"message"`
		Conditions            []condition       `json:"conditions"`
		PodIP                 string            `json:"podIP"`
		ContainerStatuses     []containerStatus `json:"containerStatuses"`
		InitContainerStatuses []containerStatus `json:"initContainerStatuses"`
	} `json:"status"`
}

type condition struct {
	Type   string `json:"type"`
	Status string `json:"status"`
	Reason string `json:"reason"`
}

type container struct {
	VolumeMounts []mount `json:"volumeMounts"`
}

type mount struct {
	Name        string `json:"name"` // the name of the volume
	MountPath   string `json:"mountPath"`
	SubPath     string `json:"subPath"`
	SubPathExpr string `json:"subPathExpr"`
}

// volume has the supported volume types. EmptyDir and Ephemeral are deleted with the pod; Claim is not.
type volume struct {
	Name     string `json:"name"`
	EmptyDir *struct {
		Medium string `json:"medium"`
	} `json:"emptyDir"`
	Ephemeral *struct{} `json:"ephemeral"`
	Claim     *struct {
		Name string `json:"claimName"`
	} `json:"persistentVolumeClaim"`
}

type containerStatus struct {
	State struct {
		Terminated *struct{} `json:"terminated"`
	} `json:"state"`
}

// terminated reports whether all containers of the pod have stopped permanently. The pod's phase alone does not prove
// that: for a lost Node, the control plane sets the phase to Failed without evidence from the machine.
func (p *pod) terminated() bool {
	phase := p.Status.Phase == "Failed" || p.Status.Phase == "Succeeded"
	statuses := slices.Concat(p.Status.ContainerStatuses, p.Status.InitContainerStatuses)
	running := func(s containerStatus) bool { return s.State.Terminated == nil }
	return phase && len(statuses) == len(p.Spec.Containers)+len(p.Spec.InitContainers) && !slices.ContainsFunc(statuses, running)
}

// dataVolume is the location of a directory in one of the pod's volumes.
type dataVolume struct {
	volume  volume
	subPath string // path of the directory within the volume; empty for its root
}

// findDataVolume returns the volume that contains dir. The API does not say which container this process runs in, so
// all containers that have a volume at dir must have the same volume there.
func (p *pod) findDataVolume(dir string) (dataVolume, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return dataVolume{}, err
	}
	var found []dataVolume
	for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers) {
		m, subPath := c.findMount(filepath.ToSlash(dir))
		i := slices.IndexFunc(p.Spec.Volumes, func(v volume) bool { return v.Name == m.Name })
		switch {
		case i < 0:
			continue
		case m.SubPathExpr != "":
			return dataVolume{}, fmt.Errorf("volume %s of pod %s is mounted with a subPathExpr: use a subPath, or a volume for each pod", m.Name, p.Metadata.Name)
		}
		found = append(found, dataVolume{p.Spec.Volumes[i], subPath})
	}
	const advice = "mount an emptyDir or a persistentVolumeClaim there"
	switch {
	case len(found) == 0:
		return dataVolume{}, fmt.Errorf("pod %s has no volume at %s, so it would lose its data and its vote at every container restart: %s", p.Metadata.Name, dir, advice)
	case slices.ContainsFunc(found, func(d dataVolume) bool { return d.volume.Name != found[0].volume.Name || d.subPath != found[0].subPath }):
		return dataVolume{}, fmt.Errorf("containers of pod %s have different volumes at %s: mount them at different paths", p.Metadata.Name, dir)
	case found[0].volume.EmptyDir != nil && found[0].volume.EmptyDir.Medium == "Memory":
		return dataVolume{}, fmt.Errorf("volume %s of pod %s is in memory, so a reboot would erase it while the pod still exists: remove medium: Memory",
			found[0].volume.Name, p.Metadata.Name)
	case !found[0].deletedWithPod() && found[0].volume.Claim == nil:
		return dataVolume{}, fmt.Errorf("volume %s of pod %s, which contains %s, has an unsupported type (Kubernetes cannot report when its data is lost): %s",
			found[0].volume.Name, p.Metadata.Name, dir, advice)
	}
	return found[0], nil
}

func (d dataVolume) deletedWithPod() bool {
	return d.volume.EmptyDir != nil || d.volume.Ephemeral != nil
}

// findMount returns the innermost mount that contains dir, and the path of dir within its volume.
func (c container) findMount(dir string) (innermost mount, subPath string) {
	for _, m := range c.VolumeMounts {
		at := path.Clean(m.MountPath)
		if full, err := filepath.Abs(at); err == nil && path.IsAbs(at) { // on Windows, dir has a drive letter
			at = filepath.ToSlash(full)
		}
		rest, below := strings.CutPrefix(dir, strings.TrimSuffix(at, "/"))
		if below && (rest == "" || rest[0] == '/') && len(m.MountPath) > len(innermost.MountPath) {
			innermost, subPath = m, strings.Trim(path.Join("/", m.SubPath, rest), "/")
		}
	}
	return innermost, subPath
}

// ownPod returns the pod of this process. The service account token normally names the pod. A manually created
// token may not, in which case ownPod uses POD_NAME, or else the host name.
func (r *registry) ownPod(ctx context.Context) (*pod, error) {
	token, err := r.api.readCredential("token")
	if err != nil {
		return nil, err
	}
	bound := podFromToken(string(token))
	name := cmp.Or(bound.Name, r.api.getenv("POD_NAME"))
	if name == "" {
		name, err = os.Hostname()
		if err != nil {
			return nil, err
		}
	}
	p := &pod{}
	switch found, err := r.api.get(ctx, pods, name, p); {
	case err != nil:
		return nil, err
	case !found:
		return nil, fmt.Errorf("pod %q not found: if this process runs in a pod with another name, set the environment variable POD_NAME from the field metadata.name", name)
	case bound.UID != "" && bound.UID != p.Metadata.UID:
		return nil, errors.New("pod " + name + " was deleted and replaced by a new pod with the same name")
	}
	return p, nil
}

// podFromToken returns the pod that a service account token is bound to, if any. The result only selects the pod to
// read, so the signature is not verified.
func podFromToken(token string) (bound metadata) {
	parts := strings.Split(strings.TrimSpace(token), ".")
	if len(parts) != 3 {
		return bound
	}
	var claims struct {
		Kubernetes struct {
			Pod metadata `json:"pod"`
		} `json:"kubernetes.io"`
	}
	b, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(b, &claims) != nil {
		return bound
	}
	return claims.Kubernetes.Pod
}

// statefulSet returns the name of the StatefulSet that controls the pod, or "".
func (p *pod) statefulSet() string {
	for _, o := range p.Metadata.OwnerReferences {
		if o.Controller && o.Kind == statefulSets.kind && strings.HasPrefix(o.APIVersion, "apps/") {
			return o.Name
		}
	}
	return ""
}
