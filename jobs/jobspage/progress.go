package jobspage

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/raftlease/raftlease/internal/jobstate/cronexpr"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/internal/jobstate/jobweb"
	"github.com/raftlease/raftlease/lease"
)

// progressResponse is the response to a dialog that follows a trigger or a rerun.
type progressResponse struct {
	jobrules.Progress
	Request string `json:"request,omitempty"` // for the next poll; empty if the state is final
}

// serveProgress serves the progress of the request in the parameters. The browser keeps the request, because its next poll can
// reach another replica. It shows nothing that the list does not, so it needs no authorization.
func (h *handler) serveProgress(w http.ResponseWriter, r *http.Request) {
	var request jobrules.Request
	params := r.URL.Query()
	job := params.Get("job")
	if err := errors.Join(json.Unmarshal([]byte(params.Get("request")), &request), lease.CheckName(job)); err != nil {
		http.Error(w, fmt.Sprintf("read the request: %v", err), http.StatusBadRequest)
		return
	}
	ctx, cancel := withTimeout(r.Context(), h.config.Timeout)
	defer cancel()
	record, err := jobstore.Read(ctx, h.store, job) // the shared snapshot can be older than the request
	if err != nil {
		http.Error(w, fmt.Sprintf("read job %q: %v", job, err), http.StatusServiceUnavailable)
		return
	}
	jobrules.Reconcile(record, cronexpr.OfRange)
	response := progressResponse{Progress: request.Follow(record)}
	if response.State.IsActive() {
		response.Request = encodeRequest(&request)
	}
	jobweb.WriteJSON(w, http.StatusOK, response)
}

// encodeRequest returns a request as a text that the page only passes back, or "" for nil. A script would round its token.
func encodeRequest(request *jobrules.Request) string {
	if request == nil {
		return ""
	}
	text, _ := json.Marshal(request) // cannot fail, because its times come from a record
	return string(text)
}
