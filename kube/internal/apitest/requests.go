package apitest

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// serve handles a request to /api/v1/namespaces/NAMESPACE/RESOURCE[/NAME], or to /apis/GROUP/v1/…
func (s *Server) serve(w http.ResponseWriter, r *http.Request, body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasValidToken(r) {
		writeStatus(w, http.StatusUnauthorized, "Unauthorized", "Unauthorized", nil)
		return
	}
	path := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	group := ""
	if path[0] == "apis" {
		group, path = path[1], path[1:]
	}
	if group == "authorization.k8s.io" {
		s.reviewAccess(w, body)
		return
	}
	if len(path) < 5 || path[2] != "namespaces" || path[3] != Namespace {
		writeStatus(w, http.StatusNotFound, "NotFound", "the server could not find the requested resource", Object{})
		return
	}
	k := requestTarget{objectKey{resource: path[4]}, group}
	if len(path) > 5 {
		k.name = path[5]
	}
	verb := map[string]string{http.MethodGet: "get", http.MethodPost: "create", http.MethodPut: "update"}[r.Method]
	if verb == "get" && k.name == "" {
		verb = "list"
	}
	s.usedPermissions[Permission{Group: group, Resource: k.resource, Verb: verb}] = true
	if !s.allows(Permission{group, k.resource, verb, k.name}) { // the path of a create has no name
		writeStatus(w, http.StatusForbidden, "Forbidden", fmt.Sprintf(
			"%s is forbidden: User %q cannot %s resource %q in API group %q in the namespace %q",
			strings.TrimSpace(k.qualifiedResource()+" "+quoteIfNotEmpty(k.name)), "system:serviceaccount:"+Namespace+":"+ServiceAccount, verb, k.resource, group, Namespace), k.details())
		return
	}
	switch verb {
	case "list":
		s.list(w, k.resource, r.URL.Query())
	case "get":
		s.get(w, k, r.URL.Query().Get("resourceVersion") == "0")
	default:
		s.write(w, k, verb, body)
	}
}

func (s *Server) get(w http.ResponseWriter, k requestTarget, cached bool) {
	objects := s.objects
	if cached && s.cache != nil {
		objects = s.cache
	}
	if o := objects[k.objectKey]; o != nil {
		writeJSON(w, http.StatusOK, o)
		return
	}
	writeStatus(w, http.StatusNotFound, "NotFound", fmt.Sprintf("%s %q not found", k.qualifiedResource(), k.name), k.details())
}

func (s *Server) write(w http.ResponseWriter, k requestTarget, verb string, body []byte) {
	var o Object
	if err := json.Unmarshal(body, &o); err != nil || metadataOf(o)["name"] == nil {
		writeStatus(w, http.StatusBadRequest, "BadRequest", fmt.Sprintf("the object provided is unrecognized: %v", err), nil)
		return
	}
	k.name = metadataOf(o)["name"].(string)
	old := s.objects[k.objectKey]
	switch {
	case verb == "create" && old != nil:
		writeStatus(w, http.StatusConflict, "AlreadyExists", fmt.Sprintf("%s %q already exists", k.qualifiedResource(), k.name), k.details())
		return
	case verb == "create" && metadataOf(o)["resourceVersion"] != nil:
		writeStatus(w, http.StatusInternalServerError, "InternalError", "resourceVersion should not be set on objects to be created", nil)
		return
	case verb == "update" && old == nil:
		writeStatus(w, http.StatusNotFound, "NotFound", fmt.Sprintf("%s %q not found", k.qualifiedResource(), k.name), k.details())
		return
	case verb == "update" && metadataOf(o)["resourceVersion"] != nil && metadataOf(o)["resourceVersion"] != metadataOf(old)["resourceVersion"]:
		writeStatus(w, http.StatusConflict, "Conflict", fmt.Sprintf("Operation cannot be fulfilled on %s %q: the object has been modified; "+
			"please apply your changes to the latest version and try again", k.qualifiedResource(), k.name), k.details())
		return
	}
	s.put(k.resource, o)
	status := http.StatusOK
	if verb == "create" {
		status = http.StatusCreated
	}
	writeJSON(w, status, s.objects[k.objectKey])
}

// list serves a list request. The response is paginated unless it comes from the cache, which does not support paging.
func (s *Server) list(w http.ResponseWriter, resource string, query url.Values) {
	objects := s.objects
	from, version := query.Get("continue"), query.Get("resourceVersion")
	cached := version == "0" && from == ""
	if cached && s.cache != nil {
		objects = s.cache
	}
	label, value, _ := strings.Cut(query.Get("labelSelector"), "=")
	if from != "" && version != "" && version != "0" {
		writeStatus(w, http.StatusBadRequest, "BadRequest", "specifying resource version is not allowed when using continue", nil)
		return
	}
	limit, _ := strconv.Atoi(query.Get("limit"))
	items, next := []Object{}, ""
	for _, k := range slices.SortedFunc(maps.Keys(objects), func(a, b objectKey) int { return strings.Compare(a.name, b.name) }) {
		labels, _ := metadataOf(objects[k])["labels"].(Object)
		switch {
		case k.resource != resource || k.name < from || (label != "" && labels[label] != value):
		case limit > 0 && len(items) == limit && !cached:
			if next == "" {
				next = k.name
			}
		default:
			o := maps.Clone(objects[k])
			delete(o, "kind") // list items omit their kind, as in the real API
			delete(o, "apiVersion")
			items = append(items, o)
		}
	}
	kind := map[string]string{"pods": "PodList"}[resource]
	writeJSON(w, http.StatusOK, Object{"kind": kind, "apiVersion": "v1", "items": items,
		"metadata": Object{"resourceVersion": fmt.Sprint(s.version), "continue": next}})
}

// reviewAccess handles a SelfSubjectAccessReview.
func (s *Server) reviewAccess(w http.ResponseWriter, body []byte) {
	var o struct {
		Spec struct {
			ResourceAttributes struct{ Group, Resource, Verb, Name string }
		}
	}
	if err := json.Unmarshal(body, &o); err != nil {
		writeStatus(w, http.StatusBadRequest, "BadRequest", err.Error(), nil)
		return
	}
	writeJSON(w, http.StatusCreated, Object{"kind": "SelfSubjectAccessReview", "apiVersion": "authorization.k8s.io/v1",
		"status": Object{"allowed": s.allows(Permission(o.Spec.ResourceAttributes))}})
}

// hasValidToken reports whether the request's token is from the current rotation. The token of a deleted pod is
// valid too, because Kubernetes caches a successful authentication for some seconds.
func (s *Server) hasValidToken(r *http.Request) bool {
	parts := strings.Split(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), ".")
	if len(parts) != 3 {
		return false
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	var claims struct{ Rotation int }
	return err == nil && json.Unmarshal(payload, &claims) == nil && claims.Rotation == s.tokenRotation
}

// requestTarget is the object, or the list of objects, that a request is about.
type requestTarget struct {
	objectKey
	group string
}

func (k requestTarget) details() Object {
	d := Object{"kind": k.resource}
	if k.name != "" {
		d["name"] = k.name
	}
	if k.group != "" {
		d["group"] = k.group
	}
	return d
}

// qualifiedResource returns the resource with its group, as error messages name it.
func (k requestTarget) qualifiedResource() string {
	return strings.TrimSuffix(k.resource+"."+k.group, ".")
}

func quoteIfNotEmpty(name string) string {
	if name == "" {
		return ""
	}
	return strconv.Quote(name)
}

// writeStatus responds with a Status object that reports a failure.
func writeStatus(w http.ResponseWriter, code int, reason, message string, details Object) {
	status := Object{"kind": "Status", "apiVersion": "v1", "metadata": Object{}, "status": "Failure",
		"message": message, "reason": reason, "code": code}
	if details != nil {
		status["details"] = details
	}
	writeJSON(w, code, status)
}

func writeJSON(w http.ResponseWriter, code int, o Object) {
	w.WriteHeader(code)
	json.NewEncoder(w).Encode(o)
}
