package kube

import (
	"context"
	"maps"
	"net/http"
	"slices"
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

// finalRejectionsKey is the key in the ConfigMap's data that lists the UIDs of the pods whose rejectionGrace has passed,
// separated by spaces. It keeps the latest maxFinalRejections.
const (
	finalRejectionsKey = "rejected"
	maxFinalRejections = 32
)

// rejectionIsFinal reports whether some replica has seen the pod with this UID as rejected for rejectionGrace.
//
// The survivors of a lost cluster restart before they form the next one. They would then wait a second time, and could
// meanwhile join the lost cluster again. So the first process that has waited publishes the result in the ConfigMap.
// The entry involves no clock and stays true for ever, because a rejected pod never runs again. A missing entry only
// costs the wait.
func (r *registry) rejectionIsFinal(ctx context.Context, uid string) bool {
	// A node reads the record before it decides whether its cluster is lost, so the cached version is recent.
	if m := r.cachedConfigMap.Load(); m != nil && slices.Contains(m.finalRejections(), uid) {
		r.rejections.markFinal(uid)
		return true
	}
	if !r.rejections.graceExpired(uid) {
		return false
	}
	if r.rejections.markFinal(uid) { // only one attempt, so that a failing write cannot delay every later check
		r.publishFinalRejection(ctx, uid)
	}
	return true
}

func (m *configMap) finalRejections() []string { return strings.Fields(m.Data[finalRejectionsKey]) }

// publishFinalRejection adds uid to the ConfigMap, and gives up silently after an error. The write is a compare-and-swap,
// so it never changes the cluster record.
func (r *registry) publishFinalRejection(ctx context.Context, uid string) {
	const attempts = 5 // other pods and other replicas cause conflicts
	for range attempts {
		m, record, err := r.read(ctx)
		if err != nil || record.Cluster == "" || slices.Contains(m.finalRejections(), uid) {
			return
		}
		uids := append(m.finalRejections(), uid)
		updated := *m
		updated.Data = maps.Clone(m.Data)
		updated.Data[finalRejectionsKey] = strings.Join(uids[max(0, len(uids)-maxFinalRejections):], " ")
		if err := r.write(ctx, &updated); !hasStatus(err, http.StatusConflict) {
			return
		}
	}
}

// rejectionTracker remembers when this process first saw each rejected pod. The pod's status has no rejection time, and
// a timestamp from another machine's clock could not be trusted.
type rejectionTracker struct {
	mu   sync.Mutex
	pods map[string]*rejection // by pod UID
}

type rejection struct {
	firstSeen time.Time
	final     bool
}

// graceExpired reports whether the pod's rejection is marked as final, or this process first saw it at least
// rejectionGrace ago. The first call for a pod records the time.
func (r *rejectionTracker) graceExpired(uid string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.track(uid)
	return p.final || time.Since(p.firstSeen) >= rejectionGrace
}

// markFinal marks the pod's rejection as final, and reports whether that is new.
func (r *rejectionTracker) markFinal(uid string) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.track(uid)
	changed, p.final = !p.final, true
	return changed
}

// track returns the entry of a pod, which it adds if necessary. r.mu is held.
func (r *rejectionTracker) track(uid string) *rejection {
	if r.pods[uid] == nil {
		if r.pods == nil {
			r.pods = map[string]*rejection{}
		}
		maps.DeleteFunc(r.pods, func(_ string, p *rejection) bool { return time.Since(p.firstSeen) > time.Hour })
		r.pods[uid] = &rejection{firstSeen: time.Now()}
	}
	return r.pods[uid]
}
