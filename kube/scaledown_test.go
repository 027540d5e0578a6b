package kube

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/kube/internal/apitest"
)

// apiTrouble is what is wrong with the API server, for all pods.
type apiTrouble struct {
	latency atomic.Int64 // of every request

	mu          sync.Mutex
	from, until time.Time // of an outage
	drops       bool      // a call during the outage hangs until its deadline, instead of failing
}

// delay returns a getenv that adds the latency. Every request reads the port once.
func (a *apiTrouble) delay(getenv func(string) string) func(string) string {
	return func(name string) string {
		if name == "KUBERNETES_SERVICE_PORT" {
			time.Sleep(time.Duration(a.latency.Load()))
		}
		return getenv(name)
	}
}

func (a *apiTrouble) outage(after, length time.Duration, drops bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.from, a.until, a.drops = time.Now().Add(after), time.Now().Add(after+length), drops
}

func unlessDown[T any](ctx context.Context, a *apiTrouble, call func() (T, error)) (none T, err error) {
	a.mu.Lock()
	down, drops := !time.Now().Before(a.from) && time.Now().Before(a.until), a.drops
	a.mu.Unlock()
	if !down {
		return call()
	}
	if drops {
		select {
		case <-ctx.Done():
		case <-time.After(15 * time.Second): // the timeout of a request
		}
	}
	return none, errors.New("the API server is unreachable")
}

// troubled is a registry with outages.
type troubled struct {
	*registry
	trouble *apiTrouble
}

func (r troubled) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	return unlessDown(ctx, r.trouble, func() ([]string, error) { return r.registry.Find(ctx, self) })
}

func (r troubled) Load(ctx context.Context) (cluster.Record, error) {
	return unlessDown(ctx, r.trouble, func() (cluster.Record, error) { return r.registry.Load(ctx) })
}

func (r troubled) Swap(ctx context.Context, from, to cluster.Record) error {
	_, err := unlessDown(ctx, r.trouble, func() (any, error) { return nil, r.registry.Swap(ctx, from, to) })
	return err
}

func (r troubled) Gone(ctx context.Context, place string) (bool, error) {
	return unlessDown(ctx, r.trouble, func() (bool, error) { return r.registry.Gone(ctx, place) })
}

func (r troubled) Leaving(ctx context.Context, self cluster.Replica) (bool, error) {
	return unlessDown(ctx, r.trouble, func() (bool, error) { return r.registry.Leaving(ctx, self) })
}

// G5: a scale-down removes all three voters while the API server is slow or unreachable. They pass their
// votes on within a pod's grace period.
func TestDeployment_ScaleDownWithAPITrouble(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const s = time.Second
	for name, c := range map[string]struct {
		pods                   int
		latency, after, outage time.Duration
		drops                  bool
	}{
		"slow":                        {pods: 6, latency: 2 * s},
		"refusing":                    {pods: 6, outage: 20 * s},
		"dropping":                    {pods: 6, outage: 20 * s, drops: true},
		"refusing, then slow":         {pods: 6, latency: s, outage: 15 * s},
		"dropping after a first call": {pods: 6, latency: s / 10, after: s / 20, outage: 15 * s, drops: true},
		"one pod stays":               {pods: 4, latency: s, outage: 15 * s},
	} {
		t.Run(name, func(t *testing.T) {
			inDeployment(t, func(t *testing.T, d *deployment) {
				d.add(c.pods - 3)
				kept := d.acquire("owner", time.Hour)
				time.Sleep(10 * s)
				began := time.Now()
				d.trouble.latency.Store(int64(c.latency))
				d.trouble.outage(c.after, c.outage, c.drops)
				d.remove(3)
				took := time.Since(began)
				t.Logf("the voters stopped after %v", took)
				if took > 30*s {
					t.Error("that exceeds the grace period")
				}
				d.trouble.latency.Store(0)
				d.keeps(kept)
				d.votes(c.pods - 3)
			})
		})
	}
}

func TestSwap_TakesOneRequestAfterAnother(t *testing.T) {
	s := apitest.New(t)
	all := replicas(t, s)
	swap := func(r cluster.Registry, from, to string, want error, wantRequests int32) {
		t.Helper()
		var requests atomic.Int32
		s.InjectFaults(func(*http.Request) apitest.Fault {
			requests.Add(1)
			return apitest.Fault{}
		})
		err := r.Swap(bg, formed(from), formed(to))
		if !errors.Is(err, want) || requests.Load() != wantRequests {
			t.Errorf("from %s to %s: error %v after %d requests, want %v after %d", from, to, err, requests.Load(), want, wantRequests)
		}
	}
	s.Put("configmaps", configMapWith(func(object) {}))
	if err := all[0].Swap(bg, cluster.Record{}, formed("a")); err != nil {
		t.Fatal(err)
	}
	swap(all[0], "a", "b", nil, 1)
	swap(all[1], "b", "c", nil, 2)
	swap(all[0], "b", "d", cluster.ErrChanged, 2)
	s.Delete("configmaps", "raftlease-orders")
	swap(all[0], "c", "d", cluster.ErrChanged, 2)
}
