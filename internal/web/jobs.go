package web

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/jobrecord"
)

const (
	maxJobsPerResponse = 100 // the most jobs in one response; the user finds the others with the page's search

	// The job list is cached for minJobCacheTime, or for jobCacheTimeFactor times as long as it took to read, whichever
	// is longer. Any number of open pages therefore uses only a small part of one processor.
	minJobCacheTime    = time.Second
	jobCacheTimeFactor = 20
)

// statePriorityOrder lists the job states that the page shows first, in order. All except the last, paused, count as
// needing attention.
var statePriorityOrder = []string{
	jobrecord.StateUnreadable, jobrecord.StateCrashed, jobrecord.StateOverdue, jobrecord.StateUnheld, jobrecord.StateFailed,
	jobrecord.StateRetrying, jobrecord.StatePaused,
}

func stateRank(state string) int {
	if i := slices.Index(statePriorityOrder, state); i >= 0 {
		return i
	}
	return len(statePriorityOrder)
}

// jobCache caches the jobs of a node, sorted as the page shows them.
type jobCache struct {
	mu      sync.Mutex
	jobs    []jobrecord.Status
	expires time.Time
}

// get returns the jobs, which the caller must not change. Concurrent callers wait for one read.
func (c *jobCache) get(n Node) []jobrecord.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	if began.Before(c.expires) {
		return c.jobs
	}
	c.jobs = n.Jobs()
	slices.SortStableFunc(c.jobs, func(a, b jobrecord.Status) int { return stateRank(a.State) - stateRank(b.State) })
	c.expires = began.Add(max(minJobCacheTime, jobCacheTimeFactor*time.Since(began)))
	return c.jobs
}

// jobList is the response of /jobs.
type jobList struct {
	Total    int                `json:"total"`
	Troubled int                `json:"troubled"`        // jobs that need attention, regardless of the query
	Worst    *jobrecord.Status  `json:"worst,omitempty"` // the first of the jobs that need attention
	Matching int                `json:"matching"`
	Jobs     []jobrecord.Status `json:"jobs"`           // the first maxJobsPerResponse that match
	Open     *jobrecord.Status  `json:"open,omitempty"` // the job whose details are open in the page's side panel
}

// serveJobs serves the jobs whose name or holder contains the query parameter q. It also serves the details of the job
// that the parameter open names.
func (h *handler) serveJobs(w http.ResponseWriter, r *http.Request) {
	params := r.URL.Query()
	query, open := strings.ToLower(params.Get("q")), params.Get("open")
	all := h.jobCache.get(h.node)
	list := jobList{Total: len(all), Jobs: []jobrecord.Status{}}
	for i, job := range all {
		if stateRank(job.State) < stateRank(jobrecord.StatePaused) {
			list.Troubled++
			list.Worst = &all[0]
		}
		if job.Name == open {
			list.Open = &all[i]
		}
		if !strings.Contains(strings.ToLower(job.Name+"\n"+job.Holder), query) {
			continue
		}
		list.Matching++
		if len(list.Jobs) < maxJobsPerResponse {
			job.Recent = nil
			list.Jobs = append(list.Jobs, job)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(list) // fails only if the browser has disconnected
}
