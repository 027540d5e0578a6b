package jobspage_test

// This file compiles the code of the package overview that no other test has.

import (
	"net/http"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/jobs/jobspage"
)

func _(mux *http.ServeMux, store jobs.Store) {
	mux.Handle("/admin/jobs", requireLogin(jobspage.New(store, jobspage.Config{})))
}
