package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestHandler_OpenPagesDoNotBlockShutdown(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/leases/", http.StripPrefix("/leases", Handler(newFakeNode())))
	for range 2 { // the shutdown of one server must not affect the next
		s := httptest.NewServer(mux)
		defer s.Close()
		for range 2 {
			page, err := http.Get(s.URL + "/leases/stream")
			if err != nil || page.StatusCode != http.StatusOK {
				t.Fatalf("open the stream: %v, %v", page, err)
			}
			defer page.Body.Close()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := s.Config.Shutdown(ctx); err != nil {
			t.Fatalf("shut down with open pages: %v", err)
		}
	}
}
