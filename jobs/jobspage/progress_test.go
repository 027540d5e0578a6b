package jobspage

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
	"github.com/raftlease/raftlease/jobs"
)

func getProgress(h http.Handler, job, request string) *httptest.ResponseRecorder {
	return serve(h, httptest.NewRequest(http.MethodGet, "/?"+url.Values{"job": {job}, "request": {request}}.Encode(), nil))
}

// The other replica has read the jobs just before the request.
func TestProgress_AnyReplicaFollowsARequest(t *testing.T) {
	store := newStore(t)
	store.addJob(t, "nightly", jobrecord.Record{Schedule: "@daily"})
	h, _ := newActingHandler(store)
	other := New(store, Config{})
	poll(t.Context(), t, other, "/?list")
	request := post(t, h, `{"id":"1","action":"trigger","job":"nightly"}`).Request
	want := func(state jobrules.RequestState) {
		t.Helper()
		var got progressResponse
		check(t, json.Unmarshal(getProgress(other, "nightly", request).Body.Bytes(), &got))
		if got.State != state || (got.Request != "") != state.IsActive() {
			t.Errorf("got %+v, want the state %s", got, state)
		}
	}
	want(jobrules.RequestWaiting)
	check(t, jobs.Cancel(t.Context(), store, "nightly"))
	want(jobrules.RequestDropped)
	check(t, jobs.Forget(t.Context(), store, "nightly"))
	want(jobrules.RequestUnknown)
}

func TestProgress_RefusesInvalidParameters(t *testing.T) {
	h := New(newStore(t), Config{})
	for _, c := range [][2]string{{"", "{}"}, {"nightly", ""}, {"nightly", `{"token":-1}`}, {"nightly", `{"from":"today"}`}} {
		if response := getProgress(h, c[0], c[1]); response.Code != http.StatusBadRequest {
			t.Errorf("%q: status %d, want 400", c, response.Code)
		}
	}
}
