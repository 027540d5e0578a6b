package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// A stream would block the client's next request on the same connection.
func TestTickets_HeadOfTheStreamReturnsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		routes, _, err := startTickets(ctx, &jobs.Run{})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, httptest.NewRequest(http.MethodHead, "/events", nil))
		if w.Code != http.StatusOK || ctx.Err() != nil {
			t.Errorf("got status %d, and the context's error %v", w.Code, ctx.Err())
		}
	})
}
