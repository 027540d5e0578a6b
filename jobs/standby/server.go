package standby

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// runningServer is the HTTP server of a replica.
type runningServer struct {
	server    *http.Server
	listener  net.Listener
	isClosing atomic.Bool
	served    chan error // receives nil, or the reason why the server has failed
}

// startServer serves g on listener. It calls onEnd when the server accepts no further connection.
func startServer(g *gate, listener net.Listener, onEnd func()) *runningServer {
	server := g.config.Server
	server.Handler = withLocalRoutes(g.config.Local, g)
	if server.ErrorLog == nil {
		server.ErrorLog = g.errorLog
	}
	connContext := server.ConnContext
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if connContext != nil {
			ctx = connContext(ctx, conn)
		}
		return rememberConn(ctx, conn)
	}
	s := &runningServer{server: server, listener: listener, served: make(chan error, 1)}
	go func() {
		defer onEnd()
		s.served <- s.serve()
	}()
	return s
}

func (s *runningServer) serve() (err error) {
	if s.server.TLSConfig != nil {
		err = s.server.ServeTLS(s.listener, "", "")
	} else {
		err = s.server.Serve(s.listener)
	}
	if s.isClosing.Load() && errors.Is(err, net.ErrClosed) {
		return nil
	}
	return fmt.Errorf("serve HTTP: %w", err)
}

// shutDown gives the last requests limit to wait for a holder and finish, and then closes what remains.
func (s *runningServer) shutDown(limit time.Duration) error {
	// Shutdown drops a request that it has not read yet, and a proxy without health checks sends
	// requests until its connections are refused. So the last connections get a moment first.
	s.isClosing.Store(true)
	_ = s.listener.Close() // a server that has failed may have closed it
	err := <-s.served
	time.Sleep(interval)

	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if s.server.Shutdown(ctx) != nil {
		err = errors.Join(err, s.server.Close())
	}
	return err
}

// withLocalRoutes passes a request to local if that has a route for it, and otherwise to next. As a
// route of the ServeMux, next would not get a path such as //tickets, because the mux redirects it.
func withLocalRoutes(local *http.ServeMux, next http.Handler) http.Handler {
	if local == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if _, pattern := local.Handler(req); pattern != "" {
			local.ServeHTTP(w, req)
		} else {
			next.ServeHTTP(w, req)
		}
	})
}
