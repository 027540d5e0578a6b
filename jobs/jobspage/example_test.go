package jobspage_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/raftlease/raftlease/jobs/jobspage"
	"github.com/raftlease/raftlease/memstore"
)

type account struct {
	Name   string
	OnCall bool
}

// These two stand for the service's own login.
func requireLogin(h http.Handler) http.Handler { return h }
func accountOf(*http.Request) account          { return account{Name: "guest"} }

// Every user who has logged in sees the jobs, and the engineer on call may act on them.
func ExampleNew() {
	store, mux := memstore.New(), http.NewServeMux()
	defer store.Close()

	mux.Handle("/admin/jobs", requireLogin(jobspage.New(store, jobspage.Config{
		Authorize: func(r *http.Request, action, job string) (string, error) {
			user := accountOf(r)
			if !user.OnCall {
				return user.Name, errors.New("you are not on call")
			}
			return user.Name, nil
		},
	})))

	// The page sends this when a user confirms a pause.
	request := httptest.NewRequest(http.MethodPost, "/admin/jobs", strings.NewReader(`{"id":"1","action":"pause","job":"nightly"}`))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	mux.ServeHTTP(response, request)
	fmt.Print(response.Code, " ", response.Body)
	// Output: 403 {"outcome":"refused","message":"you are not on call"}
}
