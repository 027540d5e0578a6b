package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	upstream "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/secure"
)

// closeLimit is how long answers under way may take when the server stops.
const closeLimit = time.Second

// page says where a node shows its status page, and what beside it.
type page struct {
	addr     string // "" for nowhere
	profiles bool   // Go's, at /debug/pprof
}

// listenHTTP opens the port of the status page. Without a host it is on loopback, because
// the page asks nobody who may look: who wants others to see it names an address.
func listenHTTP(addr string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		var f lease.Faults
		f.Add("http", addr, "host:port, such as 127.0.0.1:7480, or 0.0.0.0:7480 to expose the unauthenticated status page to the network")
		return nil, f.Err()
	}
	if host == "" {
		host = "127.0.0.1"
	}
	ln, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, plainError{fmt.Errorf("serve the status page (--http): %w", err)}
	}
	return ln, nil
}

// monitored serves the status page of n, and beside it what Prometheus asks for. With
// profiles it serves those of Go, too. A private page is shown to this host only.
func monitored(n *raftlease.Node, profiles, private bool) http.Handler {
	registry := upstream.NewRegistry()
	registry.MustRegister(prometheus.New(n), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(prometheus.NewJobStatus(localLeases{n}, ""))
	mux := http.NewServeMux()
	page := n.Handler()
	for _, probe := range []string{"GET /livez", "GET /started", "GET /readyz"} {
		mux.Handle(probe, page)
	}
	if private {
		page = hereOnly(page)
	}
	mux.Handle("/", page)
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	if profiles {
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	}
	return mux
}

// localLeases lists a node's own state, so that scrapes cause no load on the leader. An unhealthy
// node lists nothing: its records may be old, and would make jobs appear overdue.
type localLeases struct{ *raftlease.Node }

// List implements lease.Inspector.
func (n localLeases) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	if err := n.Health(); err != nil {
		return nil, err
	}
	records, _, err := n.ListStale(ctx, prefix)
	return records, err
}

// hereOnly answers callers on this host. Who looks at a page proves no name, by which rules could
// say which leases he may see. They have to ask for this host, too: a web page that somebody here
// looks at could give its own name this address, and then read ours (DNS rebinding).
func hereOnly(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !secure.Loopback(r.RemoteAddr) || !secure.Loopback(r.Host) && !secure.Loopback(r.Host+":80") {
			http.Error(w, "This node has access rules, so its status page is served only to localhost. "+
				"Use port forwarding: ssh -L 7480:127.0.0.1:7480 HOST, or kubectl port-forward POD 7480.", http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// serveHTTP serves h on ln until stop is called, which waits for that.
func serveHTTP(ln net.Listener, h http.Handler) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	s := &http.Server{Handler: h, ReadHeaderTimeout: 5 * time.Second, BaseContext: func(net.Listener) context.Context { return ctx }}
	done := make(chan error, 1)
	go func() { done <- s.Serve(ln) }()
	return func() {
		cancel() // ends the streams
		limit, end := context.WithTimeout(context.Background(), closeLimit)
		defer end()
		_ = errors.Join(s.Shutdown(limit), s.Close()) // nobody is left to hear of it
		<-done
	}
}
