package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/base/input"
)

// serviceAccountDir is the directory in which Kubernetes mounts a pod's credentials.
const serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// resource is a Kubernetes resource type, with the RBAC verbs that this package needs for it.
type resource struct {
	group, plural, kind string
	verbs               []string
}

var (
	pods         = resource{"", "pods", "Pod", []string{"get", "list"}}
	configMaps   = resource{"", "configmaps", "ConfigMap", []string{"get", "create", "update"}}
	claims       = resource{"", "persistentvolumeclaims", "PersistentVolumeClaim", []string{"get"}}
	statefulSets = resource{"apps", "statefulsets", "StatefulSet", []string{"get"}}
)

// roleRules returns the lines of a Role that allow the use of r. record is the name of the cluster's
// ConfigMap. RBAC cannot limit "create" to a name, so that verb has its own rule.
func (r resource) roleRules(record string) []string {
	start := fmt.Sprintf("- {apiGroups: [%s], resources: [%s], ", cmp.Or(r.group, `""`), r.plural)
	if r.plural == configMaps.plural {
		return []string{start + "resourceNames: [" + record + "], verbs: [get, update]}", start + "verbs: [create]}"}
	}
	return []string{start + "verbs: [" + strings.Join(r.verbs, ", ") + "]}"}
}

// path returns the URL path of the collection of r in namespace.
func (r resource) path(namespace string) string {
	root := "/api/v1"
	if r.group != "" {
		root = "/apis/" + r.group + "/v1"
	}
	return root + "/namespaces/" + url.PathEscape(namespace) + "/" + r.plural
}

// statusError is an unsuccessful response of the API server, decoded from its Status object.
type statusError struct {
	Code    int    `json:"-"` // the HTTP status code
	Kind    string `json:"kind"`
	Message string `json:"message"`
	Reason  string `json:"reason"`
	Details struct {
		Name string `json:"name"`
	} `json:"details"`

	retryAfter time.Duration // from the Retry-After header; 0 without one
}

func (r *statusError) Error() string {
	if r.Message == "" {
		return fmt.Sprintf("HTTP status %d", r.Code)
	}
	return fmt.Sprintf("HTTP status %d: %s", r.Code, r.Message)
}

// hasStatus reports whether err is a statusError with that status code.
func hasStatus(err error, code int) bool {
	var r *statusError
	return errors.As(err, &r) && r.Code == code
}

// namespace returns the namespace of this pod.
func (a *apiClient) namespace() (string, error) {
	b, err := a.readCredential("namespace")
	return strings.TrimSpace(string(b)), err
}

func (a *apiClient) readCredential(name string) ([]byte, error) {
	b, err := input.ReadFile(filepath.Join(a.credentialsDir, name), input.MaxCredentialsSize)
	if err != nil {
		return nil, fmt.Errorf("read the credentials of the pod's service account: %w; in the pod's spec, set serviceAccountName "+
			"and do not set automountServiceAccountToken to false", err)
	}
	return b, nil
}

// get reads the current version of one object into v. The request has no resourceVersion, so the API server must
// not serve it from a cache. found is false only if the API server itself reports that the object does not exist; a
// 404 from a proxy is an error.
func (a *apiClient) get(ctx context.Context, r resource, name string, v any) (found bool, err error) {
	namespace, err := a.namespace()
	if err != nil {
		return false, err
	}
	body, err := a.do(ctx, http.MethodGet, r.path(namespace)+"/"+url.PathEscape(name), nil)
	var failure *statusError
	if errors.As(err, &failure) && failure.Code == http.StatusNotFound && failure.Kind == "Status" && failure.Reason == "NotFound" && failure.Details.Name == name {
		return false, nil
	}
	var got objectHeader
	if err == nil {
		err = json.Unmarshal(body, &got)
	}
	if err == nil && (got.Kind != r.kind || got.Metadata.Name != name || got.Metadata.UID == "") {
		err = fmt.Errorf("unexpected response: kind %q, name %q", got.Kind, got.Metadata.Name)
	}
	if err == nil {
		err = json.Unmarshal(body, v)
	}
	if err != nil {
		return false, fmt.Errorf("get %s %s/%s: %w", r.kind, namespace, name, r.addAdvice(err, name))
	}
	return true, nil
}

// objectHeader has the fields that all API objects share.
type objectHeader struct {
	Kind     string   `json:"kind"`
	Metadata metadata `json:"metadata"`
}

type metadata struct {
	Name              string            `json:"name"`
	UID               string            `json:"uid"`
	ResourceVersion   string            `json:"resourceVersion"`
	Labels            map[string]string `json:"labels"`
	DeletionTimestamp string            `json:"deletionTimestamp"`
	OwnerReferences   []struct {
		APIVersion string `json:"apiVersion"`
		Kind       string `json:"kind"`
		Name       string `json:"name"`
		UID        string `json:"uid"`
		Controller bool   `json:"controller"`
	} `json:"ownerReferences"`
}

// addAdvice adds the next step to an authentication or authorization error. Status 403 also comes from
// quotas, admission webhooks and namespaces that are being deleted; a Role does not help there.
func (r resource) addAdvice(err error, record string) error {
	failure, ok := errors.AsType[*statusError](err)
	switch {
	case !ok:
	case failure.Code == http.StatusUnauthorized:
		return fmt.Errorf("%w; the pod's token is no longer valid, for example because its service account was deleted: replace the pod", err)
	case failure.Code != http.StatusForbidden:
	case strings.Contains(failure.Message, "exceeded quota"):
		return fmt.Errorf("%w; raise the namespace's ResourceQuota for %s by one", err, r.plural)
	case deniedByRBAC.MatchString(failure.Message):
		return fmt.Errorf("%w; the Role of the pod's service account needs %s", err, strings.Join(r.roleRules(record), " and "))
	}
	return err
}

// deniedByRBAC matches the authorizer's message. The Status has no field that names the cause of a 403.
var deniedByRBAC = regexp.MustCompile(`User ".*" cannot \w+ resource`)
