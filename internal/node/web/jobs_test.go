package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobweb"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

func (n *fakeNode) Jobs() []jobrecord.Status { return slices.Clone(n.jobs) }

func getJobs(t *testing.T, h http.Handler, query string) (list jobList) {
	t.Helper()
	res := httptest.NewRecorder()
	h.ServeHTTP(res, httptest.NewRequest("GET", "/jobs"+query, nil))
	if err := json.Unmarshal(res.Body.Bytes(), &list); err != nil {
		t.Fatalf("%v: %s", err, res.Body)
	}
	return list
}

func TestJobs_ListsProblemsFirstAndSearchesAll(t *testing.T) {
	n := newFakeNode()
	for i := range 5000 {
		n.jobs = append(n.jobs, jobrecord.Status{Name: fmt.Sprintf("job-%04d", i), State: jobstatus.StateIdle, Recent: make([]jobrecord.Result, 2)})
	}
	n.jobs[3000].State = jobstatus.StatePaused
	for i, problem := range map[int]string{3500: jobstatus.ProblemConflict, 4000: jobstatus.StateFailed, 4500: jobstatus.StateCrashed} {
		n.jobs[i].Problems = []string{problem}
	}
	n.jobs[4000].Recent[0].Error = "long"
	h := Handler(n)

	list := getJobs(t, h, "")
	if list.Total != 5000 || list.Matching != 5000 || list.Troubled != 3 || len(list.Jobs) != jobweb.MaxJobs {
		t.Fatalf("got %d of %d of %d jobs, %d troubled", len(list.Jobs), list.Matching, list.Total, list.Troubled)
	}
	for i, want := range []string{"job-4500", "job-4000", "job-3500", "job-3000", "job-0000", "job-0001"} {
		if list.Jobs[i].Name != want {
			t.Errorf("row %d is %s, want %s", i, list.Jobs[i].Name, want)
		}
	}
	if runs := list.Jobs[1].Recent; len(list.Names) != 5000 || len(runs) != 2 || runs[0].Error != "" {
		t.Errorf("got %d names and the runs %+v, want all names, and runs without errors", len(list.Names), runs)
	}
	list = getJobs(t, h, "?q=JOB-4999&open=job-4000&names="+list.NamesID)
	if list.Matching != 1 || list.Jobs[0].Name != "job-4999" || list.Worst.Name != "job-4500" || list.Open.Recent[0].Error != "long" || list.Names != nil {
		t.Errorf("search: got %+v", list)
	}
}

func TestJobs_SearchCoversErrors(t *testing.T) {
	n := newFakeNode()
	n.jobs = []jobrecord.Status{
		{Name: "a", LastFailure: &jobrecord.Result{Error: "502 Bad Gateway"}},
		{Name: "b", LastFailure: &jobrecord.Result{Error: "timeout"}},
		{Name: "c", Recent: []jobrecord.Result{{}, {Error: "502 Bad Gateway"}}},
	}
	if list := getJobs(t, Handler(n), "?q=bad+GATEWAY"); list.Matching != 2 || list.Jobs[0].Name != "a" || list.Jobs[1].Name != "c" {
		t.Errorf("got %+v, want a and c", list.Jobs)
	}
}

// A job with EveryTime owes each of its times for a moment, which must not make the headline flicker.
func TestJobs_ATimeThatIsJustDueIsNoMissedRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, due := newFakeNode(), []jobrecord.Range{{Times: 1}}
		n.jobs = []jobrecord.Status{
			{Name: "due", Next: time.Now(), Owed: due},
			{Name: "paused", Next: time.Now(), Owed: due, PausedSince: time.Now()},
			{Name: "backfill", Next: time.Now().Add(time.Hour), Owed: []jobrecord.Range{{Times: 1, Rerun: time.Now()}}},
		}
		h := Handler(n)
		for _, want := range []int{1, 2} {
			if list := getJobs(t, h, ""); list.Owed != want || list.PausedOwed != 1 {
				t.Errorf("got %d missed runs and %d of paused jobs, want %d and 1", list.Owed, list.PausedOwed, want)
			}
			time.Sleep(15 * time.Second)
		}
	})
}

func TestJobs_RequestsShareOneRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNode()
		h := Handler(n)
		before := getJobs(t, h, "")
		n.jobs = []jobrecord.Status{{Name: "new"}}
		if getJobs(t, h, "").Total != 0 {
			t.Error("the second request read the jobs again")
		}
		time.Sleep(minJobCacheTime)
		if list := getJobs(t, h, "?names="+before.NamesID); list.Total != 1 || len(list.Names) != 1 {
			t.Error("the new job did not appear")
		}
	})
}

func TestJobs_IsReadOnly(t *testing.T) {
	for _, method := range []string{"POST", "PUT", "PATCH", "DELETE"} {
		res := httptest.NewRecorder()
		Handler(newFakeNode()).ServeHTTP(res, httptest.NewRequest(method, "/jobs", nil))
		if res.Code != http.StatusMethodNotAllowed {
			t.Errorf("%s: status %d, want 405", method, res.Code)
		}
	}
}
