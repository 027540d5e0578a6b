package kube

import (
	"testing"
	"testing/synctest"
	"time"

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
