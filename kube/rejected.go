package kube

import (
	"maps"
	"strings"
	"sync"
	"time"
)

// rejectionGrace is how long a rejected pod still counts as a voter. After a reboot its containers are
// already gone. But a kubelet that merely restarts can reject a running pod, and reports that a few
// seconds before its housekeeping kills the containers.
const rejectionGrace = 15 * time.Second

// rejected reports whether the kubelet has refused to admit the pod. Such a pod has no container
// statuses, and the kubelet never starts it again. Only the kubelet writes this message, so unlike
// the phase alone it is evidence from the machine itself.
func (p *pod) rejected() bool {
	return p.Status.Phase == "Failed" && strings.HasPrefix(p.Status.Message, "Pod was rejected")
}

// rejections remembers when this process first saw each rejected pod. The pod's status has no
// such time, and the clock of another machine could not be trusted for it.
type rejections struct {
	mu        sync.Mutex
	firstSeen map[string]time.Time // by pod UID
}

// graceExpired records that a pod is rejected, and reports whether it has been so for rejectionGrace.
func (r *rejections) graceExpired(uid string) bool {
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
