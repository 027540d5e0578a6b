package prometheus

import (
	"strings"

	"github.com/raftlease/raftlease/jobs"
)

// A job has at least 24 series of timings on each replica, so 5,000 jobs on three replicas would have 360,000.
const (
	maxTimedJobs = 100
	otherJobs    = "(other)"
)

// ObserveResult records the duration of each run of a cron job or a start-up task. Pass it to
// [jobs.Runner.OnResult]:
//
//	runner.OnResult(metrics.ObserveResult)
//
// A run that has crashed has no duration. For the first attempt of a scheduled run, ObserveResult also records the
// start delay. It ignores loops and shards.
//
// The first 100 names get their own time series, and all others share the name "(other)". To group many jobs, such
// as one per tenant, wrap the method and pass the name of the group.
func (j *Jobs) ObserveResult(name, kind string, result jobs.Result, _ error) {
	if (kind != "cron" && kind != "startup") || result.Started.IsZero() {
		return
	}
	name = j.timingLabel(strings.Clone(name)) // the series keep their labels, and the caller may reuse its memory
	if result.Outcome != "crashed" {          // the time of a crash is not known
		j.runDuration.WithLabelValues(name, strings.Clone(result.Outcome)).Observe(max(result.Ended.Sub(result.Started), 0).Seconds())
	}
	if kind == "cron" && result.Attempt == 1 && !result.Manual {
		j.startDelay.WithLabelValues(name).Observe(max(result.Started.Sub(result.ScheduledAt), 0).Seconds())
	}
}

func (j *Jobs) timingLabel(name string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.timedJobs[name] && len(j.timedJobs) >= maxTimedJobs {
		return otherJobs
	}
	j.timedJobs[name] = true
	return name
}
