package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// serviceAccount is the directory in which Kubernetes keeps a pod's credentials.
const serviceAccount = "/var/run/secrets/kubernetes.io/serviceaccount"

// resource is a kind of object in the API, with the verbs that this package needs.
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

// rules returns the lines of a Role that allow the use of r. record is the name of the cluster's
// ConfigMap. RBAC cannot limit "create" to a name, so that verb has its own rule.
func (r resource) rules(record string) []string {
	start := fmt.Sprintf("- {apiGroups: [%s], resources: [%s], ", cmp.Or(r.group, `""`), r.plural)
	if r.plural == configMaps.plural {
		return []string{start + "resourceNames: [" + record + "], verbs: [get, update]}", start + "verbs: [create]}"}
	}
	return []string{start + "verbs: [" + strings.Join(r.verbs, ", ") + "]}"}
}

// path returns where objects of r are.
func (r resource) path(namespace string) string {
	root := "/api/v1"
	if r.group != "" {
		root = "/apis/" + r.group + "/v1"
	}
	return root + "/namespaces/" + url.PathEscape(namespace) + "/" + r.plural
}

// refusal is an unsuccessful response of the API server, decoded from its Status object.
type refusal struct {
	Code    int    `json:"-"` // of HTTP
	Kind    string `json:"kind"`
	Message string `json:"message"`
	Reason  string `json:"reason"`
	Details struct {
		Name string `json:"name"`
	} `json:"details"`

	retryAfter time.Duration // from the Retry-After header; 0 without one
}

func (r *refusal) Error() string {
	if r.Message == "" {
		return fmt.Sprintf("HTTP status %d", r.Code)
	}
	return fmt.Sprintf("HTTP status %d: %s", r.Code, r.Message)
}

// refused reports whether err is a refusal with that status code.
func refused(err error, code int) bool {
	var r *refusal
	return errors.As(err, &r) && r.Code == code
}

// namespace returns that of the pod.
func (a *api) namespace() (string, error) {
	b, err := a.credential("namespace")
	return strings.TrimSpace(string(b)), err
}

func (a *api) credential(name string) ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(a.account, name))
	if err != nil {
		return nil, fmt.Errorf("read the credentials of the pod's service account: %w; in the pod's spec, set serviceAccountName "+
			"and do not set automountServiceAccountToken to false", err)
	}
	return b, nil
}

// get reads one object into v, as it is at this moment: without a resourceVersion in
// the request the API server may not answer from a cache. found is false only if the
// API server itself says that there is no such object; a proxy that knows no such page
// is an error.
func (a *api) get(ctx context.Context, r resource, name string, v any) (found bool, err error) {
	namespace, err := a.namespace()
	if err != nil {
		return false, err
	}
	body, err := a.do(ctx, http.MethodGet, r.path(namespace)+"/"+url.PathEscape(name), nil)
	var no *refusal
	if errors.As(err, &no) && no.Code == http.StatusNotFound && no.Kind == "Status" && no.Reason == "NotFound" && no.Details.Name == name {
		return false, nil
	}
	var got header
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
		return false, fmt.Errorf("get %s %s/%s: %w", r.kind, namespace, name, r.explain(err, name))
	}
	return true, nil
}

// header is the part that all objects have.
type header struct {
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

// explain adds the next step to an authentication or authorization error. Status 403 also comes from
// quotas, admission webhooks and namespaces that are being deleted; a Role does not help there.
func (r resource) explain(err error, record string) error {
	no, ok := errors.AsType[*refusal](err)
	switch {
	case !ok:
	case no.Code == http.StatusUnauthorized:
		return fmt.Errorf("%w; the pod's token is no longer valid, for example because its service account was deleted: replace the pod", err)
	case no.Code != http.StatusForbidden:
	case strings.Contains(no.Message, "exceeded quota"):
		return fmt.Errorf("%w; raise the namespace's ResourceQuota for %s by one", err, r.plural)
	case deniedByRBAC.MatchString(no.Message):
		return fmt.Errorf("%w; the Role of the pod's service account needs %s", err, strings.Join(r.rules(record), " and "))
	}
	return err
}

// deniedByRBAC matches the authorizer's message. The Status has no field that names the cause of a 403.
var deniedByRBAC = regexp.MustCompile(`User ".*" cannot \w+ resource`)
