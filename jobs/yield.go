package jobs

import (
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// A turn is too short for replicas that are at their MaxRuns: one that fails every run at once is always free, and would
// get every attempt. So it yields the attempts that matter while the records show a healthy replica at work. If it is alone,
// or all replicas fail, there is none.
const (
	// suspectAfter is the number of failed runs in a row, of any jobs, after which a replica counts as broken.
	suspectAfter = 3

	// maxYield limits how long a broken replica leaves a task to the others, which may not have its job.
	maxYield = time.Hour

	// maxHealthyYield is that limit for a replica that has only failed at the task's last attempt. The failure was probably
	// not its fault, and the others can be full for hours.
	maxHealthyYield = time.Minute
)

// health is what a runner knows about the runs of cron jobs on itself and on other replicas.
type health struct {
	mu           sync.Mutex
	failures     int       // in a row
	suspectSince time.Time // when they reached suspectAfter
	lastTry      time.Time // of the last failure, or of the last run that was let through to test the replica
	peers        []string  // the last result of busyPeers
	peersAt      time.Time
}

func (h *health) observe(outcome string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch outcome {
	case OutcomeSucceeded:
		h.failures = 0
	case OutcomeFailed:
		h.failures, h.lastTry = h.failures+1, time.Now()
		if h.failures == suspectAfter {
			h.suspectSince = h.lastTry
		}
	}
}

// yields reports whether this replica should leave a task of a cron job to the others for now.
func (p *planner) yields(r *jobrecord.Record, now time.Time, task jobrecord.Task) bool {
	isRetry, isLast := task.Reason == jobrecord.Retried, task.Attempt >= p.rules.Attempts
	if !isRetry && !isLast {
		return false
	}
	patience := maxYield // and at most half of the time after which the task would be lost
	if p.rules.CatchUp > 0 {
		patience = min(patience, p.rules.CatchUp/2)
	}
	if !task.Manual && !p.rules.EveryTime {
		patience = min(patience, p.rules.Next(task.ScheduledAt).Add(p.rules.Offset).Sub(task.At)/2)
	}
	if now.Sub(task.At).Abs()+p.config.pollInterval() >= patience {
		return false
	}
	h := &p.runner.health
	h.mu.Lock()
	defer h.mu.Unlock()
	hasPeer := func() bool {
		if time.Since(h.peersAt) > turnSpread {
			h.peers, h.peersAt = p.runner.busyPeers(now), time.Now()
		}
		return slices.ContainsFunc(h.peers, func(peer string) bool { return !failedLastOn(r, peer) })
	}
	isBroken := h.failures >= suspectAfter
	switch {
	case isRetry && isLast && p.turns.failedLast(r, now):
		return (isBroken || now.Sub(task.At).Abs() < maxHealthyYield) && hasPeer()
	case !isBroken:
		return false
	case time.Since(h.lastTry) >= min(max(4*h.lastTry.Sub(h.suspectSince), time.Minute), maxYield/2):
		h.lastTry = time.Now() // a single run finds out whether the replica has recovered
		return false
	}
	// At first, the records may not show yet what the others have started.
	return hasPeer() || (!isRetry && now.Sub(task.At) < p.runner.noticeTime()+turnSpread)
}

// busyPeers returns the other replicas that are running a cron job or have just done so, apart from broken ones.
func (r *Runner) busyPeers(now time.Time) (peers []string) {
	busy, lastSuccess, failures := map[string]bool{}, map[string]time.Time{}, map[string][]time.Time{}
	for _, j := range r.currentJobs() {
		seen := j.feed.latest.Load()
		if seen == nil {
			continue
		}
		record, err := seen.decode()
		if err != nil || record.Kind != KindCron {
			continue
		}
		if run := record.Current; run != nil {
			busy[run.Replica] = true
		}
		for _, o := range record.Recent {
			if isFailure(o) {
				failures[o.Replica] = append(failures[o.Replica], o.Ended)
			} else if o.Outcome == OutcomeSucceeded && o.Ended.After(lastSuccess[o.Replica]) {
				lastSuccess[o.Replica] = o.Ended
				busy[o.Replica] = busy[o.Replica] || now.Sub(o.Ended).Abs() < 2*maxPollInterval
			}
		}
	}
	for peer, isBusy := range busy {
		if isBusy && peer != r.config.Replica && len(slices.DeleteFunc(failures[peer], lastSuccess[peer].After)) < suspectAfter {
			peers = append(peers, peer)
		}
	}
	return peers
}
