package kube

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/kube/internal/apitest"
)

// failedWith replaces the whole status, as the kubelet does when it rejects a pod.
func failedWith(reason, message string) func(_, _, status object) {
	return func(_, _, status object) {
		clear(status)
		status["phase"], status["reason"], status["message"] = "Failed", reason, message
	}
}

var rejectedByKubelet = failedWith("NodeAffinity", "Pod was rejected: Predicate NodeAffinity failed")

func TestGone_APodWithoutContainerStatuses(t *testing.T) {
	for name, c := range map[string]struct {
		status func(_, _, status object)
		gone   bool
	}{
		"rejected by the kubelet":         {rejectedByKubelet, true},
		"failed by the control plane":     {failedWith("", ""), false},
		"failed because its Node is lost": {failedWith("NodeLost", "Node m1 which was running pod a is unresponsive"), false},
	} {
		t.Run(name, func(t *testing.T) {
			s := apitest.New(t)
			s.Put("pods", runningPod("a"))
			place := "pod/a/" + newRegistry(t, s, "a").podUID(t)
			updatePod("a", c.status)(s)
			r := newRegistry(t, s, "")
			r.api.keepAlive = 0
			synctest.Test(t, func(t *testing.T) {
				for _, wait := range []time.Duration{rejectionGrace - time.Second, time.Second} {
					if gone, err := r.Gone(backgroundCtx, place); gone || err != nil {
						t.Errorf("gone %v, error %v, while the containers may still run", gone, err)
					}
					time.Sleep(wait)
				}
				if gone, err := r.Gone(backgroundCtx, place); gone != c.gone || err != nil {
					t.Errorf("gone %v, error %v, want %v", gone, err, c.gone)
				}
			})
		})
	}
}

// withRejectedPod calls f in virtual time. gone reads the record and checks the rejected pod, as the process with this
// number would.
func withRejectedPod(t *testing.T, f func(t *testing.T, s *apitest.Server, gone func(process int) bool)) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	place := "pod/a/" + newRegistry(t, s, "a").podUID(t)
	updatePod("a", rejectedByKubelet)(s)
	record := newClusterRecord("a")
	if err := newRegistry(t, s, "").Swap(backgroundCtx, cluster.Record{}, record); err != nil {
		t.Fatal(err)
	}
	processes := []*registry{newRegistry(t, s, ""), newRegistry(t, s, "")}
	synctest.Test(t, func(t *testing.T) {
		f(t, s, func(process int) bool {
			r := processes[process]
			r.api.keepAlive = 0
			if got, err := r.Load(backgroundCtx); err != nil || !got.Equal(record) {
				t.Fatalf("record %+v, error %v, want %+v", got, err, record)
			}
			gone, err := r.Gone(backgroundCtx, place)
			if err != nil {
				t.Fatal(err)
			}
			return gone
		})
	})
}

func TestGone_ARestartedProcessDoesNotWaitAgain(t *testing.T) {
	withRejectedPod(t, func(t *testing.T, _ *apitest.Server, gone func(int) bool) {
		gone(0)
		time.Sleep(rejectionGrace - time.Second)
		if gone(0) || gone(1) {
			t.Error("the pod is gone while its containers may still run")
		}
		time.Sleep(time.Second)
		if !gone(0) || !gone(1) {
			t.Error("the pod is not gone for both processes, although one has waited")
		}
	})
}

func TestGone_DoesNotDependOnPublishingARejection(t *testing.T) {
	withRejectedPod(t, func(t *testing.T, s *apitest.Server, gone func(int) bool) {
		var writes atomic.Int32
		s.InjectFaults(func(req *http.Request) (f apitest.Fault) {
			if req.Method == http.MethodPut {
				writes.Add(1)
				f.Status = http.StatusInternalServerError
			}
			return f
		})
		gone(0)
		time.Sleep(rejectionGrace)
		for range 3 {
			if !gone(0) {
				t.Error("the pod is not gone")
			}
		}
		if n := writes.Load(); n != 1 {
			t.Errorf("%d writes, want 1", n)
		}
	})
}
