//go:build linux

package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// statusDelay is how long after a container's start the kubelet first publishes the pod's status and address.
const statusDelay = 1500 * time.Millisecond

// worker runs one pod, from its scheduling to its deletion. Other goroutines may access only the field evicted.
type worker struct {
	site    *site
	machine *machine
	pod     *pod
	dir     string // the directory of the volumes that are deleted with the pod
	evicted atomic.Bool

	sandbox         *sandbox // nil before the first start and after a power cut
	process         *process // nil while the container does not run
	startCount      int
	initDone        int       // the number of init containers that have succeeded
	nextStartAt     time.Time // the earliest time for the next start
	tokenRefreshAt  time.Time // when to refresh the service account token
	linkDown        bool
	exitedForGood   bool   // a container has exited in a pod that does not restart
	finished        bool   // the pod has a final phase
	publishedStatus string // the latest status that the API server has accepted
}

func (w *worker) run(ctx context.Context) {
	defer os.RemoveAll(w.dir)
	defer w.crash()
	for outages := w.machine.powerCutCount.Load(); ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		if now := w.machine.powerCutCount.Load(); now != outages {
			outages = now
			w.crash()
		}
		if cut := w.machine.networkCut.Load(); cut != w.linkDown && w.sandbox != nil {
			w.site.reportError(w.sandbox.setLinkUp(!cut))
			w.linkDown, w.publishedStatus = cut, ""
		}
		if w.process != nil && w.process.exited() && w.initializing() && w.process.exitErr == nil {
			w.process, w.startCount = nil, 0
			w.initDone++
		}
		if w.process != nil && w.process.exited() {
			w.process, w.exitedForGood = nil, w.pod.Spec.RestartPolicy == "Never"
			w.nextStartAt = time.Now().Add(min(time.Second<<min(w.startCount-1, 4), 10*time.Second)) // a real kubelet backs off to 5 minutes
		}
		if w.machine.reachable() && w.sync() {
			return
		}
	}
}

// initializing reports whether an init container has yet to succeed.
func (w *worker) initializing() bool { return w.initDone < len(w.pod.Spec.InitContainers) }

// crash ends the pod's process. The network goes first, so that no peer receives a TCP reset.
func (w *worker) crash() {
	if w.sandbox != nil {
		w.site.reportError(w.sandbox.close())
	}
	if w.process != nil {
		w.process.kill()
	}
	w.sandbox, w.process, w.linkDown, w.publishedStatus = nil, nil, false, ""
}

// sync takes the next step toward the pod's desired state in the API server. If a step fails, for example because
// the API server is down, the next call repeats it. It reports whether the worker is done.
func (w *worker) sync() (done bool) {
	latest := w.site.kubelet.get(w.pod.Metadata.UID)
	if latest != nil {
		w.pod = latest
	}
	terminated := object{"terminated": object{"exitCode": 0}}
	switch deleted := w.pod.Metadata.DeletionTimestamp != ""; {
	case latest == nil:
		return w.process.terminate(2 * time.Second)
	case deleted:
		if w.process.terminate(time.Duration(w.pod.Metadata.DeletionGracePeriodSeconds)*time.Second) &&
			(w.finished || w.publishStatus("Succeeded", terminated, nil)) {
			options := object{"gracePeriodSeconds": 0, "preconditions": object{"uid": w.pod.Metadata.UID}}
			return lab.call(http.MethodDelete, w.site.apiPath("pods", w.pod.Metadata.Name), options, nil) == nil
		}
	case w.finished:
	case w.exitedForGood:
		w.finished = w.publishStatus("Failed", terminated, nil)
	case w.evicted.Load():
		if w.process.terminate(30 * time.Second) {
			w.crash()
			w.finished = w.publishStatus("Failed", terminated, object{"reason": "Evicted"})
		}
	case w.sandbox == nil && w.startCount > 0 && w.machine.rejectsPods.Load():
		w.finished = w.publishStatus("Failed", nil, object{"reason": "NodeAffinity", "message": "Pod was rejected: Predicate NodeAffinity failed"})
	case w.process == nil && time.Now().After(w.nextStartAt):
		if err := w.start(); err != nil {
			w.site.logf("start pod %s: %v", w.pod.Metadata.Name, err)
			w.nextStartAt = time.Now().Add(2 * time.Second)
		}
	case w.process != nil && w.initializing():
		c := w.pod.Spec.InitContainers[w.initDone]
		running := object{"running": object{"startedAt": w.process.began.UTC().Format(time.RFC3339)}}
		w.publishStatus("Pending", nil, object{"initContainerStatuses": []object{{"name": c.Name, "image": c.Image, "state": running}}})
	case w.process == nil && w.startCount > 0:
		w.publishStatus("Running", object{"waiting": object{"reason": "CrashLoopBackOff"}}, nil)
	case w.process != nil && time.Since(w.process.began) > statusDelay:
		if time.Now().After(w.tokenRefreshAt) {
			_ = w.writeServiceAccount() // after an error, the old token remains
		}
		w.process.runProbes(w.pod.Spec.Containers[0], w.sandbox.ip)
		w.publishStatus("Running", object{"running": object{"startedAt": w.process.began.UTC().Format(time.RFC3339)}}, nil)
	}
	return false
}

// publishStatus sends the pod's status to the API server if it has changed, and reports whether the API server now has
// that status. state is the container's state, or nil for a pod without a container.
func (w *worker) publishStatus(phase string, state, more object) bool {
	started, ready := w.process != nil && w.process.started, w.process != nil && w.process.ready
	status := object{"phase": phase, "podIP": nil, "podIPs": nil, "containerStatuses": nil, "initContainerStatuses": nil}
	if w.sandbox != nil {
		status["podIP"], status["podIPs"] = w.sandbox.ip, []object{{"ip": w.sandbox.ip}}
	}
	if c := w.pod.Spec.Containers[0]; state != nil {
		status["containerStatuses"] = []object{
			{"name": c.Name, "image": c.Image, "started": started, "ready": ready, "restartCount": max(0, w.startCount-1), "state": state},
		}
	}
	maps.Copy(status, more)
	// The control plane marks the pods of an unreachable machine as not ready, and the kubelet corrects that.
	text := fmt.Sprint(status, w.pod.ready() == ready)
	if text == w.publishedStatus {
		return true
	}
	condition := map[bool]string{true: "True", false: "False"}[ready]
	status["conditions"] = []object{
		{"type": "Ready", "status": condition, "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)},
		{"type": "ContainersReady", "status": condition},
	}
	patch := object{"metadata": object{"uid": w.pod.Metadata.UID}, "status": status}
	if lab.call(http.MethodPatch, w.site.apiPath("pods", w.pod.Metadata.Name, "status"), patch, nil) != nil {
		time.Sleep(500 * time.Millisecond)
		return false
	}
	w.publishedStatus = text
	return true
}

// process is a running container.
type process struct {
	os      *os.Process
	done    chan struct{} // closed when the process has exited and its log is read
	exitErr error         // valid once done is closed
	began   time.Time
	killAt  time.Time // when to send SIGKILL; zero until SIGTERM is sent

	started, ready               bool
	startup, liveness, readiness prober
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *process) kill() {
	_ = p.os.Kill() // it may have exited
	<-p.done
}

// terminate sends SIGTERM on the first call and SIGKILL once the grace period is over. It reports whether the
// process is gone.
func (p *process) terminate(grace time.Duration) bool {
	switch {
	case p == nil:
		return true
	case p.killAt.IsZero():
		p.killAt = time.Now().Add(grace)
		_ = p.os.Signal(syscall.SIGTERM)
	case time.Now().After(p.killAt):
		p.kill()
	}
	return false
}

// runProbes runs the container's probes that are due. It updates the container's readiness, and terminates the
// container if its startup or liveness probe has failed.
func (p *process) runProbes(c container, ip string) {
	switch {
	case !p.killAt.IsZero():
		p.terminate(0)
	case !p.started:
		var failed bool
		p.started, failed = p.startup.run(c, c.StartupProbe, ip)
		if failed {
			p.terminate(30 * time.Second)
		}
	default:
		if _, failed := p.liveness.run(c, c.LivenessProbe, ip); failed {
			p.terminate(30 * time.Second)
		}
		passed, failed := p.readiness.run(c, c.ReadinessProbe, ip)
		p.ready = passed || (p.ready && !failed)
	}
}

// prober is the state of one probe.
type prober struct {
	lastRunAt time.Time
	failures  int
}

// run executes the probe if it is due. failed means that the failure threshold is reached. A missing probe passes.
func (p *prober) run(c container, spec *probe, ip string) (passed, failed bool) {
	if spec == nil {
		return true, false
	}
	if time.Since(p.lastRunAt) < time.Duration(spec.PeriodSeconds)*time.Second {
		return false, false
	}
	p.lastRunAt = time.Now()
	url := fmt.Sprintf("http://%s:%d%s", ip, c.port(spec.HTTPGet.Port), spec.HTTPGet.Path)
	if _, err := httpGet(url, time.Duration(spec.TimeoutSeconds)*time.Second); err != nil {
		p.failures++
		return false, p.failures >= spec.FailureThreshold
	}
	p.failures = 0
	return true, false
}
