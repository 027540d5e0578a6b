package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
)

// checkPermissions returns an error that lists the permissions that the pod's service account lacks. A replica with an
// empty data directory joins only after it has passed this check. If a Deployment switches to a service account that cannot
// write the cluster record, its rollout therefore stops at the first pod instead of replacing every voter.
func (r *registry) checkPermissions(ctx context.Context, p *pod, d dataVolume) error {
	needed := []resource{pods, configMaps}
	if !d.deletedWithPod() {
		needed = append(needed, claims)
		if p.statefulSet() != "" {
			needed = append(needed, statefulSets)
		}
	}
	var rules []string
	for _, resource := range needed {
		for _, verb := range resource.verbs {
			allowed, err := r.isAllowed(ctx, verb, resource)
			if err != nil {
				return err
			}
			if !allowed {
				rules = append(rules, resource.roleRules(r.configMapName())...)
				break
			}
		}
	}
	if rules == nil {
		return nil
	}
	return fmt.Errorf("service account %q of pod %s lacks permissions: set serviceAccountName to a dedicated service account, and bind it to a Role with these rules:\n%s",
		p.Spec.ServiceAccountName, p.Metadata.Name, strings.Join(rules, "\n"))
}

// isAllowed asks the API server whether a request would be allowed.
func (r *registry) isAllowed(ctx context.Context, verb string, on resource) (bool, error) {
	namespace, err := r.api.namespace()
	if err != nil {
		return false, err
	}
	attributes := map[string]string{"namespace": namespace, "verb": verb, "group": on.group, "resource": on.plural}
	if on.plural == configMaps.plural && verb != "create" {
		attributes["name"] = r.configMapName()
	}
	body, err := r.api.do(ctx, http.MethodPost, "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", map[string]any{
		"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "spec": map[string]any{"resourceAttributes": attributes},
	})
	var review struct {
		Status struct {
			Allowed *bool `json:"allowed"`
		} `json:"status"`
	}
	if err == nil {
		err = json.Unmarshal(body, &review)
	}
	switch {
	case hasStatus(err, http.StatusForbidden):
		return true, nil // access reviews are forbidden; the real request will fail if it is denied
	case err == nil && review.Status.Allowed == nil:
		err = fmt.Errorf("the response has no status.allowed field")
	}
	if err != nil {
		return false, fmt.Errorf("check the permissions of the pod's service account: %w", err)
	}
	return *review.Status.Allowed, nil
}
