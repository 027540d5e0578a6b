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

// apiFaults describes the latency and outages of the API server, for all pods.
type apiFaults struct {
	latency atomic.Int64 // added to every request, in nanoseconds

	mu                     sync.Mutex
	outageStart, outageEnd time.Time // start and end of the outage
	dropsRequests          bool      // a call during the outage hangs until its deadline, instead of failing
}

// withLatency wraps getenv to add the latency to each request. This works because every request reads the port variable
// once.
func (a *apiFaults) withLatency(getenv func(string) string) func(string) string {
	return func(name string) string {
		if name == "KUBERNETES_SERVICE_PORT" {
			time.Sleep(time.Duration(a.latency.Load()))
		}
		return getenv(name)
	}
}

func (a *apiFaults) scheduleOutage(after, length time.Duration, drops bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.outageStart, a.outageEnd, a.dropsRequests = time.Now().Add(after), time.Now().Add(after+length), drops
}

func callUnlessAPIDown[T any](ctx context.Context, a *apiFaults, call func() (T, error)) (none T, err error) {
	a.mu.Lock()
	down, drops := !time.Now().Before(a.outageStart) && time.Now().Before(a.outageEnd), a.dropsRequests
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

// faultyRegistry is a registry with outages.
type faultyRegistry struct {
	*registry
	faults *apiFaults
}

func (r faultyRegistry) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	return callUnlessAPIDown(ctx, r.faults, func() ([]string, error) { return r.registry.Find(ctx, self) })
}

func (r faultyRegistry) Load(ctx context.Context) (cluster.Record, error) {
	return callUnlessAPIDown(ctx, r.faults, func() (cluster.Record, error) { return r.registry.Load(ctx) })
}

func (r faultyRegistry) Swap(ctx context.Context, from, to cluster.Record) error {
	_, err := callUnlessAPIDown(ctx, r.faults, func() (any, error) { return nil, r.registry.Swap(ctx, from, to) })
	return err
}

func (r faultyRegistry) Gone(ctx context.Context, place string) (bool, error) {
	return callUnlessAPIDown(ctx, r.faults, func() (bool, error) { return r.registry.Gone(ctx, place) })
}

func (r faultyRegistry) Leaving(ctx context.Context, self cluster.Replica) (bool, error) {
	return callUnlessAPIDown(ctx, r.faults, func() (bool, error) { return r.registry.Leaving(ctx, self) })
}

// G5: a scale-down removes all three voters while the API server is slow or unreachable. They pass their
// votes on within a pod's grace period.
func TestDeployment_ScaleDownWithAPIFaults(t *testing.T) {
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
			withDeployment(t, func(t *testing.T, d *deployment) {
				d.addPods(c.pods - 3)
				kept := d.acquire("owner", time.Hour)
				time.Sleep(10 * s)
				began := time.Now()
				d.faults.latency.Store(int64(c.latency))
				d.faults.scheduleOutage(c.after, c.outage, c.drops)
				d.removeOldestPods(3)
				took := time.Since(began)
				t.Logf("the voters stopped after %v", took)
				if took > 30*s {
					t.Error("that exceeds the grace period")
				}
				d.faults.latency.Store(0)
				d.checkRenews(kept)
				d.awaitVoters(c.pods - 3)
			})
		})
	}
}

// G5: the API server throttles all requests as a scale-down begins, and asks for a longer pause than a voter can wait.
func TestDeployment_ScaleDownWhileThrottled(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, length := range []time.Duration{2 * time.Second, 20 * time.Second} {
		t.Run(length.String(), func(t *testing.T) {
			withDeployment(t, func(t *testing.T, d *deployment) {
				d.addPods(3)
				kept := d.acquire("owner", time.Hour)
				time.Sleep(10 * time.Second)
				d.api.InjectFaults(func(*http.Request) apitest.Fault {
					return apitest.Fault{Status: http.StatusTooManyRequests, RetryAfter: "32"}
				})
				time.AfterFunc(length, func() { d.api.InjectFaults(nil) })
				d.removeOldestPods(3)
				d.checkRenews(kept)
				d.awaitVoters(3)
			})
		})
	}
}
