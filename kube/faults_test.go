package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/kube/internal/apitest"
)

// A request without a valid response yields an error. The registry never concludes from it that a replica is gone
// or leaving, that there is no cluster record, or that a swap was refused.
func TestRegistry_DrawsNoConclusionFromFailedRequests(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	faults := map[string]apitest.Fault{
		"the request is lost":         {LoseRequest: true},
		"the response is lost":        {LoseResponse: true},
		"the response is cut in half": {TruncateResponse: true},
		"the response comes too late": {Silent: true},
		"a page of a proxy":           {Status: 200, Body: "<html>Welcome</html>"},
		"an empty object":             {Status: 200, Body: "{}"},
		"null":                        {Status: 200, Body: "null"},
		"a pod without a uid":         {Status: 200, Body: `{"kind":"Pod","metadata":{"name":"a"}}`},
		"another pod":                 {Status: 200, Body: `{"kind":"Pod","metadata":{"name":"b","uid":"1"}}`},
		"another ConfigMap":           {Status: 200, Body: `{"kind":"ConfigMap","metadata":{"name":"b","uid":"1","resourceVersion":"1"}}`},
		"a Status without a name":     {Status: 404, Body: `{"kind":"Status","reason":"NotFound","details":{}}`},
		"a Status with another name":  {Status: 404, Body: `{"kind":"Status","reason":"NotFound","details":{"name":"b"}}`},
	}
	for _, code := range []int{204, 301, 304, 307, 400, 401, 403, 404, 408, 409, 410, 422, 429, 500, 502, 503, 504} {
		faults[fmt.Sprint("HTTP status ", code)] = apitest.Fault{Status: code}
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			s := apitest.New(t)
			s.Put("pods", runningPod("a", onClaim, terminating))
			s.Put("persistentvolumeclaims", newClaimForPod("a"))
			s.Put("statefulsets", object{"kind": "StatefulSet", "metadata": object{"name": "orders"}, "spec": object{"replicas": 1}})
			r := newRegistry(t, s, "a")
			place, err := r.Place(backgroundCtx, replicaIn(dataDir))
			if err == nil {
				err = r.Swap(backgroundCtx, cluster.Record{}, newClusterRecord("a"))
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range faultyCalls(t, s, r, place) {
				for _, n := range c.faultAtRequests {
					ctx, cancel := context.WithCancel(backgroundCtx)
					var seen atomic.Int64
					s.InjectFaults(func(*http.Request) apitest.Fault {
						if seen.Add(1) != n {
							return apitest.Fault{}
						}
						f := fault
						f.Done = cancel
						return f
					})
					wrong := c.do(ctx)
					cancel()
					if wrong != "" || seen.Load() < n {
						t.Errorf("%s, fault at request %d of %d: %s", c.name, n, seen.Load(), wrong)
					}
				}
			}
		})
	}
}

// faultyCall is a call of a registry method during which a fault is injected. faultAtRequests lists the API requests,
// counted from 1, that get the fault in turn. do makes the call, and returns a description of a wrong result, or "".
type faultyCall struct {
	name            string
	faultAtRequests []int64
	do              func(ctx context.Context) string
}

func faultyCalls(t *testing.T, s *apitest.Server, r *registry, place string) []faultyCall {
	record := newClusterRecord("a")
	swap := func(ctx context.Context) string {
		next := record
		next.Term++
		err := r.Swap(ctx, record, next)
		s.InjectFaults(nil)
		latest, loaded := r.Load(backgroundCtx)
		if loaded != nil {
			t.Fatal(loaded)
		}
		was := record
		record = latest
		if errors.Is(err, cluster.ErrChanged) || (err == nil && !latest.Equal(next)) || (!latest.Equal(was) && !latest.Equal(next)) {
			return fmt.Sprintf("error %v, and the record is %+v", err, latest)
		}
		return ""
	}
	return []faultyCall{
		{"Find", []int64{1}, func(ctx context.Context) string {
			if found, err := r.Find(ctx, replicaIn(dataDir)); err == nil && len(found) != 1 {
				return fmt.Sprintf("found %q", found)
			}
			return ""
		}},
		{"Load", []int64{1}, func(ctx context.Context) string {
			if got, err := r.Load(ctx); err == nil && !got.Equal(record) {
				return fmt.Sprintf("record %+v", got)
			}
			return ""
		}},
		{"Swap", []int64{1}, swap},
		{"Swap that has to read first", []int64{1, 2}, func(ctx context.Context) string {
			r.cachedConfigMap.Store(nil)
			return swap(ctx)
		}},
		{"Place", []int64{1, 2, 9}, func(ctx context.Context) string {
			if got, err := r.Place(ctx, replicaIn(dataDir)); err == nil && got != place {
				return fmt.Sprintf("place %s", got)
			}
			return ""
		}},
		{"Gone", []int64{1, 2}, func(ctx context.Context) string {
			if gone, _ := r.Gone(ctx, place); gone {
				return "gone"
			}
			if gone, _ := r.Gone(ctx, "pod/a/"+r.podUID(t)); gone {
				return "the pod is gone"
			}
			return ""
		}},
		{"Leaving", []int64{1, 2}, func(ctx context.Context) string {
			if leaving, _ := r.Leaving(ctx, replicaIn(dataDir)); leaving {
				return "leaving"
			}
			return ""
		}},
	}
}

// podUID returns the UID of the pod from its token.
func (r *registry) podUID(t testing.TB) string {
	t.Helper()
	token, err := r.api.readCredential("token")
	if err != nil {
		t.Fatal(err)
	}
	return podFromToken(string(token)).UID
}

func TestRegistry_TimesOutOnSilentServer(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	r := newRegistry(t, s, "a")
	r.api.timeout = 10 * time.Millisecond
	s.InjectFaults(func(*http.Request) apitest.Fault { return apitest.Fault{Silent: true} })
	if got, err := r.Load(backgroundCtx); err == nil {
		t.Errorf("got %+v from a silent server", got)
	}
}

func TestRegistry_RereadsToken(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	r := newRegistry(t, s, "a")
	for range 3 {
		if _, err := r.Load(backgroundCtx); err != nil {
			t.Errorf("with the latest token: %v", err)
		}
		s.RotateTokens()
		if _, err := r.Load(backgroundCtx); err == nil || !strings.Contains(err.Error(), "Unauthorized") {
			t.Errorf("with an invalidated token: error %v, want Unauthorized", err)
		}
		s.WriteToken(t, r.api.credentialsDir, "a")
	}
}

func TestRegistry_WithoutCredentials(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	for _, file := range []string{"token", "ca.crt", "namespace"} {
		r := newRegistry(t, s, "a")
		if err := os.Remove(filepath.Join(r.api.credentialsDir, file)); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Place(backgroundCtx, replicaIn(dataDir)); err == nil || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "automountServiceAccountToken") {
			t.Errorf("without %s: error %v, want one that says how to get it", file, err)
		}
	}
	r := newRegistry(t, s, "a")
	r.api.getenv = func(string) string { return "" }
	if _, err := r.Place(backgroundCtx, replicaIn(dataDir)); err == nil || !strings.Contains(err.Error(), "cluster.Alone") {
		t.Errorf("outside Kubernetes: error %v, want one that says what to use there", err)
	}
}

func TestRegistry_TrustsOnlyClusterCA(t *testing.T) {
	s, other := apitest.New(t), apitest.New(t)
	s.Put("pods", runningPod("a"))
	r := newRegistry(t, s, "a")
	r.api.getenv = other.Getenv
	if got, err := r.Load(backgroundCtx); err == nil {
		t.Errorf("another server was trusted: %+v", got)
	}
	if used := other.UsedPermissions(); len(used) > 0 {
		t.Errorf("another server got the token: %v", used)
	}
}

func TestRegistry_WithoutPermissions(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	r := newRegistry(t, s, "a")
	s.Allow()
	_, load := r.Load(backgroundCtx)
	_, find := r.Find(backgroundCtx, replicaIn(dataDir))
	_, place := r.Place(backgroundCtx, replicaIn(dataDir))
	gone, err := r.Gone(backgroundCtx, "pod/a/"+r.podUID(t))
	if gone {
		t.Errorf("a pod that may not be read counts as gone")
	}
	for on, err := range map[*resource]error{&configMaps: load, &pods: find} {
		if err == nil || !strings.Contains(err.Error(), on.roleRules(r.configMapName())[0]) {
			t.Errorf("error %v, want one with the rules %s", err, on.roleRules(r.configMapName()))
		}
	}
	for _, err := range []error{place, err} {
		if err == nil || !strings.Contains(err.Error(), pods.roleRules("")[0]) || !strings.Contains(err.Error(), `system:serviceaccount:shop:orders`) {
			t.Errorf("error %v, want one with the rule and the service account", err)
		}
	}
}
