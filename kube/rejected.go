package kube

import (
	"maps"
	"strings"
	"sync"
	"time"
)

// rejectionGrace is how long a pod that the kubelet has rejected still counts as a voter. After a reboot, the pod's
// containers are already gone. But a kubelet that merely restarts can reject a running pod, and it reports the
// rejection a few seconds before it kills the containers.
const rejectionGrace = 15 * time.Second

// rejected reports whether the kubelet has refused to admit the pod. Such a pod has no container
// statuses, and the kubelet never starts it again. Only the kubelet writes this message, so unlike
// the phase alone it is evidence from the machine itself.
func (p *pod) rejected() bool {
	return p.Status.Phase == "Failed" && strings.HasPrefix(p.Status.Message, "Pod was rejected")
}

// rejectionTracker remembers when this process first saw each rejected pod. The pod's status has no rejection time, and
// a timestamp from another machine's clock could not be trusted.
type rejectionTracker struct {
	mu        sync.Mutex
	firstSeen map[string]time.Time // by pod UID
}

// graceExpired reports whether this process first saw the pod as rejected at least rejectionGrace ago. The first call
// for a pod records the time.
func (r *rejectionTracker) graceExpired(uid string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if first, ok := r.firstSeen[uid]; ok {
		return time.Since(first) >= rejectionGrace
	}
	if r.firstSeen == nil {
		r.firstSeen = map[string]time.Time{}
	}
	maps.DeleteFunc(r.firstSeen, func(_ string, first time.Time) bool { return time.Since(first) > time.Hour })
	r.firstSeen[uid] = time.Now()
	return false
}
