package web

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

const (
	maxJobsPerResponse = 100 // the most jobs in one response; the user finds the others with the page's search

	// The job list is cached for minJobCacheTime, or for jobCacheTimeFactor times as long as it took to read, whichever
	// is longer. Any number of open pages therefore uses only a small part of one processor.
	minJobCacheTime    = time.Second
	jobCacheTimeFactor = 20
)

// rank orders the jobs of the page: those with a problem by its urgency, then the paused ones, then the rest.
func rank(job jobrecord.Status) int {
	urgency := slices.Index(jobrecord.ProblemStates, job.State)
	switch last := len(jobrecord.ProblemStates); {
	case len(job.Problems) > 0 && urgency >= 0:
		return urgency
	case len(job.Problems) > 0:
		return last
	case job.State == jobrecord.StatePaused:
		return last + 1
	default:
		return last + 2
	}
}

// jobCache caches the jobs of a node, sorted as the page shows them.
type jobCache struct {
	mu      sync.Mutex
	jobs    []jobrecord.Status
	namesID string
	expires time.Time
}

// get returns the jobs, which the caller must not change, and a digest of their names. Concurrent callers wait for one
// read.
func (c *jobCache) get(n Node) (jobs []jobrecord.Status, namesID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	if began.Before(c.expires) {
		return c.jobs, c.namesID
	}
	c.jobs = n.Jobs()
	digest := fnv.New64a()
	for _, job := range c.jobs {
		fmt.Fprintln(digest, job.Name)
	}
	c.namesID = fmt.Sprint(digest.Sum64())
	slices.SortStableFunc(c.jobs, func(a, b jobrecord.Status) int { return rank(a) - rank(b) })
	c.expires = began.Add(max(minJobCacheTime, jobCacheTimeFactor*time.Since(began)))
	return c.jobs, c.namesID
}

// jobList is the response of /jobs.
type jobList struct {
	Total    int                `json:"total"`
	Troubled int                `json:"troubled"`        // jobs that need attention, regardless of the query
	Worst    *jobrecord.Status  `json:"worst,omitempty"` // the first of the jobs that need attention
	Matching int                `json:"matching"`
	Jobs     []jobrecord.Status `json:"jobs"`           // the first maxJobsPerResponse that match
	Open     *jobrecord.Status  `json:"open,omitempty"` // the job whose details are open in the page's side panel

	MatchingTroubled int `json:"matchingTroubled"` // matching jobs that need attention

	// Names lists all jobs, so that the page does not show their leases a second time. It is sent only if the
	// request's parameter names differs from NamesID, because it is long and rarely changes.
	Names   []string `json:"names,omitempty"`
	NamesID string   `json:"namesId"`
}

// serveJobs serves the jobs that match the query parameter q. It also serves the details of the job
// that the parameter open names.
func (h *handler) serveJobs(w http.ResponseWriter, r *http.Request) {
	params := r.URL.Query()
	query, open := strings.ToLower(params.Get("q")), params.Get("open")
	all, namesID := h.jobCache.get(h.node)
	list := jobList{Total: len(all), Jobs: []jobrecord.Status{}, NamesID: namesID}
	sendNames := params.Get("names") != namesID
	for i, job := range all {
		if sendNames {
			list.Names = append(list.Names, job.Name)
		}
		if len(job.Problems) > 0 {
			list.Troubled++
			list.Worst = &all[0]
		}
		if job.Name == open {
			list.Open = &all[i]
		}
		if !matchesQuery(job, query) {
			continue
		}
		list.Matching++
		list.MatchingTroubled += min(len(job.Problems), 1)
		if len(list.Jobs) < maxJobsPerResponse {
			job.Recent = withoutErrors(job.Recent)
			if len(job.Problems) == 0 && !job.Triggered { // its row does not show them, and there can be many
				job.Unfinished = nil
			}
			list.Jobs = append(list.Jobs, job)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(list) // fails only if the browser has disconnected
}

// matchesQuery reports whether the name, the holder or a recorded error of job contains query, which is in lower case.
func matchesQuery(job jobrecord.Status, query string) bool {
	contains := func(text string) bool { return strings.Contains(strings.ToLower(text), query) }
	return contains(job.Name) || contains(job.Holder) || job.LastFailure != nil && contains(job.LastFailure.Error) ||
		slices.ContainsFunc(job.Recent, func(r jobrecord.Result) bool { return contains(r.Error) })
}

// withoutErrors returns a copy of runs for the timeline. Error texts are most of their size, so only skips keep their
// reason, which Status.LastFailure does not have.
func withoutErrors(runs []jobrecord.Result) []jobrecord.Result {
	runs = slices.Clone(runs)
	for i := range runs {
		if runs[i].Outcome != jobrecord.Skipped {
			runs[i].Error = ""
		}
	}
	return runs
}
