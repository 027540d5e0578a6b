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

// A call that does not get its answer is an error. It never says that a replica is dead
// or leaving, that there is no record, or that a swap was refused.
func TestCalls_NothingFollowsFromAFault(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	faults := map[string]apitest.Fault{
		"the request is lost":        {LoseRequest: true},
		"the answer is lost":         {LoseResponse: true},
		"the answer is cut in half":  {TruncateResponse: true},
		"the answer comes too late":  {Silent: true},
		"a page of a proxy":          {Status: 200, Body: "<html>Welcome</html>"},
		"an empty object":            {Status: 200, Body: "{}"},
		"null":                       {Status: 200, Body: "null"},
		"a pod without a uid":        {Status: 200, Body: `{"kind":"Pod","metadata":{"name":"a"}}`},
		"another pod":                {Status: 200, Body: `{"kind":"Pod","metadata":{"name":"b","uid":"1"}}`},
		"another ConfigMap":          {Status: 200, Body: `{"kind":"ConfigMap","metadata":{"name":"b","uid":"1","resourceVersion":"1"}}`},
		"a Status without a name":    {Status: 404, Body: `{"kind":"Status","reason":"NotFound","details":{}}`},
		"a Status with another name": {Status: 404, Body: `{"kind":"Status","reason":"NotFound","details":{"name":"b"}}`},
	}
	for _, code := range []int{204, 301, 304, 307, 400, 401, 403, 404, 408, 409, 410, 422, 429, 500, 502, 503, 504} {
		faults[fmt.Sprint("HTTP status ", code)] = apitest.Fault{Status: code}
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			s := apitest.New(t)
			s.Put("pods", running("a", onClaim, deleted))
			s.Put("persistentvolumeclaims", claim("a"))
			s.Put("statefulsets", object{"kind": "StatefulSet", "metadata": object{"name": "orders"}, "spec": object{"replicas": 1}})
			r := in(t, s, "a")
			place, err := r.Place(bg, self(dir))
			if err == nil {
				err = r.Swap(bg, cluster.Record{}, formed("a"))
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range calls(t, s, r, place) {
				for _, n := range c.requests {
					ctx, cancel := context.WithCancel(bg)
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

// faultyCall is a call of a registry, with the numbers of the requests that shall meet the fault. It
// says what is wrong with its answer.
type faultyCall struct {
	name     string
	requests []int64
	do       func(ctx context.Context) string
}

func calls(t *testing.T, s *apitest.Server, r *registry, place string) []faultyCall {
	record := formed("a")
	swap := func(ctx context.Context) string {
		next := record
		next.Term++
		err := r.Swap(ctx, record, next)
		s.InjectFaults(nil)
		latest, loaded := r.Load(bg)
		if loaded != nil {
			t.Fatal(loaded)
		}
		was := record
		record = latest
		if errors.Is(err, cluster.ErrChanged) || err == nil && !latest.Equal(next) || !latest.Equal(was) && !latest.Equal(next) {
			return fmt.Sprintf("error %v, and the record is %+v", err, latest)
		}
		return ""
	}
	return []faultyCall{
		{"Find", []int64{1}, func(ctx context.Context) string {
			if found, err := r.Find(ctx, self(dir)); err == nil && len(found) != 1 {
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
			r.latest.Store(nil)
			return swap(ctx)
		}},
		{"Place", []int64{1, 2, 9}, func(ctx context.Context) string {
			if got, err := r.Place(ctx, self(dir)); err == nil && got != place {
				return fmt.Sprintf("place %s", got)
			}
			return ""
		}},
		{"Gone", []int64{1, 2}, func(ctx context.Context) string {
			if gone, _ := r.Gone(ctx, place); gone {
				return "gone"
			}
			if gone, _ := r.Gone(ctx, "pod/a/"+r.uid(t)); gone {
				return "the pod is gone"
			}
			return ""
		}},
		{"Leaving", []int64{1, 2}, func(ctx context.Context) string {
			if leaving, _ := r.Leaving(ctx, self(dir)); leaving {
				return "leaving"
			}
			return ""
		}},
	}
}

// uid returns that of the pod, as its token has it.
func (r *registry) uid(t testing.TB) string {
	t.Helper()
	token, err := r.api.readCredential("token")
	if err != nil {
		t.Fatal(err)
	}
	return podFromToken(string(token)).UID
}

func TestCalls_GiveUpASilentServer(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", running("a"))
	r := in(t, s, "a")
	r.api.timeout = 10 * time.Millisecond
	s.InjectFaults(func(*http.Request) apitest.Fault { return apitest.Fault{Silent: true} })
	if got, err := r.Load(bg); err == nil {
		t.Errorf("got %+v from a server that says nothing", got)
	}
}

func TestCalls_ReadTheTokenAnew(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", running("a"))
	r := in(t, s, "a")
	for range 3 {
		if _, err := r.Load(bg); err != nil {
			t.Errorf("with the latest token: %v", err)
		}
		s.RotateTokens()
		if _, err := r.Load(bg); err == nil || !strings.Contains(err.Error(), "Unauthorized") {
			t.Errorf("with a token that has ended: error %v, want Unauthorized", err)
		}
		s.WriteToken(t, r.api.credentialsDir, "a")
	}
}

func TestCalls_WithoutCredentials(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", running("a"))
	for _, file := range []string{"token", "ca.crt", "namespace"} {
		r := in(t, s, "a")
		if err := os.Remove(filepath.Join(r.api.credentialsDir, file)); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Place(bg, self(dir)); err == nil || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "automountServiceAccountToken") {
			t.Errorf("without %s: error %v, want one that says how to get it", file, err)
		}
	}
	r := in(t, s, "a")
	r.api.getenv = func(string) string { return "" }
	if _, err := r.Place(bg, self(dir)); err == nil || !strings.Contains(err.Error(), "cluster.Alone") {
		t.Errorf("outside Kubernetes: error %v, want one that says what to use there", err)
	}
}

func TestCalls_TrustOnlyTheClustersCertificate(t *testing.T) {
	s, other := apitest.New(t), apitest.New(t)
	s.Put("pods", running("a"))
	r := in(t, s, "a")
	r.api.getenv = other.Getenv
	if got, err := r.Load(bg); err == nil {
		t.Errorf("another server was believed: %+v", got)
	}
	if used := other.UsedPermissions(); len(used) > 0 {
		t.Errorf("another server got the token: %v", used)
	}
}

func TestCalls_InANamespaceWithoutRights(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", running("a"))
	r := in(t, s, "a")
	s.Allow()
	_, load := r.Load(bg)
	_, find := r.Find(bg, self(dir))
	_, place := r.Place(bg, self(dir))
	gone, err := r.Gone(bg, "pod/a/"+r.uid(t))
	if gone {
		t.Errorf("a pod that may not be read counts as gone")
	}
	for on, err := range map[*resource]error{&configMaps: load, &pods: find} {
		if err == nil || !strings.Contains(err.Error(), on.rules(r.configMapName())[0]) {
			t.Errorf("error %v, want one with the rules %s", err, on.rules(r.configMapName()))
		}
	}
	for _, err := range []error{place, err} {
		if err == nil || !strings.Contains(err.Error(), pods.rules("")[0]) || !strings.Contains(err.Error(), `system:serviceaccount:shop:orders`) {
			t.Errorf("error %v, want one with the rule and the service account", err)
		}
	}
}
