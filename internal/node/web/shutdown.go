package web

import (
	"context"
	"net/http"
	"sync"
)

// shutdownNotifier notifies streams that their http.Server is shutting down. Server.Shutdown waits for handlers
// but does not cancel their contexts, so an open page would block it indefinitely.
type shutdownNotifier struct {
	mu       sync.Mutex
	byServer map[*http.Server]context.Context // ends when the shutdown begins
}

// requestContext returns a context that ends with the request r, or when the server that received r begins to shut
// down.
func (s *shutdownNotifier) requestContext(r *http.Request) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(r.Context())
	server, ok := ctx.Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return ctx, cancel
	}
	stop := context.AfterFunc(s.serverContext(server), cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// serverContext returns a context that ends when server begins to shut down. It registers only one hook per
// server, because hooks cannot be removed.
func (s *shutdownNotifier) serverContext(server *http.Server) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byServer[server] == nil {
		ctx, cancel := context.WithCancel(context.Background())
		server.RegisterOnShutdown(cancel)
		s.byServer[server] = ctx
	}
	return s.byServer[server]
}
