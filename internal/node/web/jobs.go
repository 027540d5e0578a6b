package web

import (
	"fmt"
	"hash/fnv"
	"net/http"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobweb"
)

const (
	// The job list is cached for minJobCacheTime, or for jobCacheTimeFactor times as long as it took to read, whichever
	// is longer. Any number of open pages therefore uses only a small part of one processor.
	minJobCacheTime    = time.Second
	jobCacheTimeFactor = 20
)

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
	jobweb.Sort(c.jobs)
	c.expires = began.Add(max(minJobCacheTime, jobCacheTimeFactor*time.Since(began)))
	return c.jobs, c.namesID
}

// jobList is the response of /jobs.
type jobList struct {
	jobweb.List

	// Names lists all jobs, so that the page does not show their leases a second time. It is sent only if the
	// request's parameter names differs from NamesID, because it is long and rarely changes.
	Names   []string `json:"names,omitempty"`
	NamesID string   `json:"namesId"`
}

// serveJobs serves the jobs that the query parameters select, as jobweb.Select describes.
func (h *handler) serveJobs(w http.ResponseWriter, r *http.Request) {
	params := r.URL.Query()
	all, namesID := h.jobCache.get(h.node)
	list := jobList{List: jobweb.Select(all, params, nil), NamesID: namesID}
	if params.Get("names") != namesID {
		for _, job := range all {
			list.Names = append(list.Names, job.Name)
		}
	}
	jobweb.WriteJSON(w, http.StatusOK, list)
}
