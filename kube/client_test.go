package kube

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/kube/internal/apitest"
)

func TestClient_ReusesItsConnection(t *testing.T) {
	s := apitest.New(t)
	r := newRegistry(t, s, "")
	for range 20 {
		if _, err := r.Load(backgroundCtx); err != nil {
			t.Fatal(err)
		}
	}
	if n := s.Connections(); n != 1 {
		t.Errorf("20 requests opened %d connections, want 1", n)
	}
}

func TestClient_DropsASilentConnection(t *testing.T) {
	s := apitest.New(t)
	r := newRegistry(t, s, "")
	ctx, cancel := context.WithCancel(backgroundCtx)
	defer cancel()
	s.InjectFaults(func(*http.Request) apitest.Fault { return apitest.Fault{Silent: true, Done: cancel} })
	if _, err := r.Load(ctx); err == nil {
		t.Fatal("Load succeeded although the server was silent")
	}
	s.InjectFaults(nil)
	if _, err := r.Load(backgroundCtx); err != nil || s.Connections() != 2 {
		t.Errorf("error %v after %d connections, want success on a second one", err, s.Connections())
	}
}

func TestClient_LimitsWhatItReads(t *testing.T) {
	s := apitest.New(t)
	r := newRegistry(t, s, "")
	s.InjectFaults(func(*http.Request) apitest.Fault {
		return apitest.Fault{Status: http.StatusOK, Body: strings.Repeat(" ", maxResponseSize+1)}
	})
	if _, err := r.Load(backgroundCtx); err == nil || !strings.Contains(err.Error(), "limit of 32 MiB") {
		t.Errorf("a large response: got %v, want an error with the limit", err)
	}
	if err := os.Truncate(filepath.Join(r.api.credentialsDir, "token"), 4<<30); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Load(backgroundCtx); err == nil || !strings.Contains(err.Error(), "token is larger than the limit of 4 MiB") {
		t.Errorf("a large token: got %v, want an error with the limit", err)
	}
}

func TestClient_FollowsAChangedCA(t *testing.T) {
	s := apitest.New(t)
	r := newRegistry(t, s, "")
	if _, err := r.Load(backgroundCtx); err != nil {
		t.Fatal(err)
	}
	other := apitest.New(t).WriteCredentials(t, "")
	if err := os.Rename(filepath.Join(other, "ca.crt"), filepath.Join(r.api.credentialsDir, "ca.crt")); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Load(backgroundCtx); err == nil {
		t.Error("the client still trusts the replaced CA")
	}
}

func TestClient_HonoursRetryAfter(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		header string
		wait   time.Duration
	}{
		"throttled":    {http.StatusTooManyRequests, "7", 7 * time.Second},
		"unavailable":  {http.StatusServiceUnavailable, "7", 7 * time.Second},
		"a date":       {http.StatusTooManyRequests, "Sat, 01 Jan 2000 00:00:20 GMT", 20 * time.Second},
		"far too long": {http.StatusTooManyRequests, "86400", maxListDelay},
		"malformed":    {http.StatusTooManyRequests, "-1", 0},
	} {
		for request, want := range map[string]time.Duration{"list": c.wait, "one object": min(c.wait, maxObjectDelay)} {
			t.Run(name+"/"+request, func(t *testing.T) {
				s := apitest.New(t)
				r := newRegistry(t, s, "")
				r.api.keepAlive = 0
				var once sync.Once
				s.InjectFaults(func(*http.Request) (f apitest.Fault) {
					once.Do(func() { f = apitest.Fault{Status: c.status, RetryAfter: c.header} })
					return f
				})
				synctest.Test(t, func(t *testing.T) {
					began := time.Now()
					short, cancel := context.WithTimeout(backgroundCtx, time.Second)
					defer cancel()
					_, err := r.Load(short)
					if err == nil || s.Connections() != 1 {
						t.Errorf("error %v after %d requests, want an error after one", err, s.Connections())
					}
					if request == "list" {
						_, err = r.Find(backgroundCtx, replicaIn(dataDir))
					} else {
						_, err = r.Load(backgroundCtx)
					}
					if err != nil || time.Since(began) != want {
						t.Errorf("error %v after %v, want success after %v", err, time.Since(began), want)
					}
				})
			})
		}
	}
}

func TestClient_RetriesAThrottledRequestALimitedNumberOfTimes(t *testing.T) {
	s := apitest.New(t)
	r := newRegistry(t, s, "")
	r.api.keepAlive = 0
	s.InjectFaults(func(*http.Request) apitest.Fault {
		return apitest.Fault{Status: http.StatusTooManyRequests, RetryAfter: "1"}
	})
	synctest.Test(t, func(t *testing.T) {
		if _, err := r.Load(backgroundCtx); !hasStatus(err, http.StatusTooManyRequests) || s.Connections() != maxAttempts {
			t.Errorf("error %v after %d requests, want status 429 after %d", err, s.Connections(), maxAttempts)
		}
	})
}

func TestClient_ExplainsARefusal(t *testing.T) {
	const forbidden = `configmaps "raftlease-orders" is forbidden: `
	advice := []string{"ResourceQuota", "Role", "replace the pod"}
	for _, c := range []struct {
		status        int
		message, want string
	}{
		{403, forbidden + "exceeded quota: objects, requested: configmaps=1, used: configmaps=1, limited: configmaps=1", "ResourceQuota"},
		{403, forbidden + `User "system:serviceaccount:shop:orders" cannot create resource "configmaps" in API group ""`, "Role"},
		{403, forbidden + "unable to create new content in namespace shop because it is being terminated", ""},
		{401, "Unauthorized", "replace the pod"},
	} {
		s := apitest.New(t)
		s.InjectFaults(func(req *http.Request) apitest.Fault {
			if req.Method == http.MethodGet {
				return apitest.Fault{}
			}
			return apitest.Fault{Status: c.status, Body: fmt.Sprintf(`{"kind":"Status","message":%q}`, c.message)}
		})
		text := fmt.Sprint(newRegistry(t, s, "").Swap(backgroundCtx, cluster.Record{}, newClusterRecord("a")))
		wrong := func(a string) bool { return strings.Contains(text, a) != (a == c.want) }
		if !strings.Contains(text, c.message) || slices.ContainsFunc(advice, wrong) {
			t.Errorf("error %s, want the server's message and only the advice %q", text, c.want)
		}
	}
}
