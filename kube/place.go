package kube

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/raftlease/raftlease/cluster"
)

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

// parsePlace splits a result of Place. It returns empty strings if a part is missing.
func parsePlace(place string) (kind, name, uid string) {
	parts := strings.SplitN(place, "/", 4)
	if len(parts) < 3 || parts[1] == "" || parts[2] == "" {
		return "", "", ""
	}
	return parts[0], parts[1], parts[2]
}

func formatPlace(kind string, m metadata, subPath ...string) string {
	return strings.TrimSuffix(strings.Join(append([]string{strings.ToLower(kind), m.Name, m.UID}, subPath...), "/"), "/")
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
			"set the field to the seconds that its jobs need to stop plus 40", p.Metadata.Name))
	}
	return errors.Join(append(problems, r.checkPermissions(ctx, p, d))...)
}
