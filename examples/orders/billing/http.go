package main

import (
	"cmp"
	"context"
	"net/http"
	"os"
	"time"
)

// routes answers the probes from the start, and the routes that need the tables once ready is closed.
func (s *service) routes(probes http.Handler, ready <-chan struct{}) http.Handler {
	whenReady := func(next http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, req *http.Request) {
			select {
			case <-ready:
				next(w, req)
			default:
				http.Error(w, "waiting for the migration", http.StatusServiceUnavailable)
			}
		}
	}
	mux := http.NewServeMux()
	mux.Handle("GET /leases/started", probes)
	mux.Handle("GET /leases/livez", probes)
	mux.Handle("GET /ready", whenReady(func(http.ResponseWriter, *http.Request) {}))
	mux.Handle("POST /orders/{id}/pay", whenReady(s.handlePay))
	return mux
}

// serve returns when ctx has ended and the requests in progress have finished.
func serve(ctx context.Context, handler http.Handler) error {
	server := &http.Server{
		Addr:              cmp.Or(os.Getenv("HTTP_ADDR"), ":8080"),
		Handler:           handler,
		ReadHeaderTimeout: 5 * time.Second,
	}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	// The limit must exceed the longest request, including its Unlock.
	drain, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return server.Shutdown(drain)
}
