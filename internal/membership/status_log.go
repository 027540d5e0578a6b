package membership

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// reminderInterval is the time between two log lines about the same problem.
const reminderInterval = time.Hour

// problemLog logs a problem once it has lasted for silenceLimit, repeats that every reminderInterval, and logs its end.
// It is not safe for concurrent use.
type problemLog struct {
	log                hclog.Logger
	states             map[string]logState // by the server ID of a silent member, or by the name of another problem
	starvationLoggedAt time.Time
	diskStalledAt      time.Time // when this node's disk was last seen stalled
	sharedIDSince      time.Time // zero unless this node leads, and running members share a node ID
	sharedIDLogged     bool
}

// logState records what the log has said about one problem.
type logState struct {
	observedAt, beganAt time.Time
	loggedAt            time.Time // zero unless the log currently reports the problem
}

func newProblemLog(log hclog.Logger) *problemLog {
	return &problemLog{log: log, states: map[string]logState{}}
}

// observeLeader records for how long this node has known no leader. That says nothing about the cluster while the
// node's disk is stalled, which the store has logged, or until the node has had the time to find its leader again.
func (l *problemLog) observeLeader(missingFor time.Duration, diskStalled bool, advice string) {
	if diskStalled {
		l.diskStalledAt = time.Now()
	}
	problem := "no leader is known, so no lease is granted or renewed"
	if advice != "" {
		problem += "; " + advice
	}
	if time.Since(l.diskStalledAt) >= silenceLimit {
		l.observe("", missingFor, problem, "a leader is known again")
	}
}

// observe records that the problem with this key has lasted for duration, which is 0 if there is no problem. It logs
// the problem message when a warning or reminder is due, and the recovery message when a logged problem ends.
func (l *problemLog) observe(key string, duration time.Duration, problem, recovery string, fields ...any) {
	now, state := time.Now(), l.states[key]
	suspended := now.Sub(state.observedAt) > 2*silenceLimit // this process was paused, and could not receive responses
	state.observedAt = now
	switch {
	case duration < silenceLimit && !state.loggedAt.IsZero():
		l.log.Info(recovery, append(fields, "after", now.Sub(state.beganAt).Round(time.Second))...)
		state.loggedAt = time.Time{}
	case duration >= silenceLimit && !suspended && now.Sub(state.loggedAt) >= reminderInterval:
		l.log.Warn(problem, append(fields, "for", duration.Round(time.Second))...)
		state.beganAt, state.loggedAt = now.Add(-duration), now
	}
	l.states[key] = state
}

// warnOfStarvation logs, at most once per reminderInterval, that the service leaves this node too little CPU.
func (l *problemLog) warnOfStarvation(delay time.Duration) {
	if delay >= starvationDelay && (l.starvationLoggedAt.IsZero() || time.Since(l.starvationLoggedAt) >= reminderInterval) {
		l.starvationLoggedAt = time.Now()
		l.log.Warn("CPU starvation: the scheduling delay is high, so timeouts are extended and leases may be lost; "+
			"run fewer compute-bound goroutines, raise the CPU limit or use a longer TTL",
			"scheduling_delay", delay.Round(time.Millisecond))
	}
}

// warnOfSharedID logs once that running members share a node ID. It first waits for silenceLimit, because a server that
// has just been replaced still counts as running. The cluster itself is healthy, so this is no cluster.Warning.
func (l *problemLog) warnOfSharedID(sharing []Member) {
	switch {
	case len(sharing) == 0:
		l.sharedIDSince = time.Time{}
	case l.sharedIDSince.IsZero():
		l.sharedIDSince = time.Now()
	case !l.sharedIDLogged && time.Since(l.sharedIDSince) >= silenceLimit:
		l.sharedIDLogged = true
		l.log.Warn("running members share an ID, so package jobs cannot tell their replicas apart: give each node its own Config.ID (--id)",
			"members", describeMembers(sharing))
	}
}
