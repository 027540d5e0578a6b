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
	maxJobs = 100 // in one response; the page's search finds the others

	// The jobs are reused for jobsMinAge, or for jobsCostFactor times as long as it took to read them.
	// Any number of open pages thus costs the node a small part of one processor.
	jobsMinAge     = time.Second
	jobsCostFactor = 20
)

// stateOrder lists the states of jobs that come first on the page. All but the last need attention.
var stateOrder = []string{
	jobrecord.StateUnreadable, jobrecord.StateCrashed, jobrecord.StateOverdue, jobrecord.StateUnheld, jobrecord.StateFailed,
	jobrecord.StateRetrying, jobrecord.StatePaused,
}

func stateRank(state string) int {
	if i := slices.Index(stateOrder, state); i >= 0 {
		return i
	}
	return len(stateOrder)
}

// jobCache holds the jobs of a node in the order of the page.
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
	c.expires = began.Add(max(jobsMinAge, jobsCostFactor*time.Since(began)))
	return c.jobs
}

// jobList is the response of /jobs.
type jobList struct {
	Total    int                `json:"total"`
	Troubled int                `json:"troubled"`        // jobs that need attention, regardless of the query
	Worst    *jobrecord.Status  `json:"worst,omitempty"` // the first of them
	Matching int                `json:"matching"`
	Jobs     []jobrecord.Status `json:"jobs"`           // the first maxJobs that match
	Open     *jobrecord.Status  `json:"open,omitempty"` // the job in the page's panel
}

// serveJobs serves the jobs whose name or holder contains the parameter q, and the one named by open.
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
		if len(list.Jobs) < maxJobs {
			job.Recent = nil
			list.Jobs = append(list.Jobs, job)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(list) // fails only if the browser has disconnected
}
