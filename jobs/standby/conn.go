package standby

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"
)

// patience is how long an interrupted request may take to end before the gate takes the next step.
const patience = time.Second

type connKey struct{}

// rememberConn belongs in the ConnContext of the gate's server. It lets a request find its connection.
func rememberConn(ctx context.Context, conn net.Conn) context.Context {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn() // closing a TLS connection can block, and signals a complete response
	}
	return context.WithValue(ctx, connKey{}, conn)
}

func connOf(req *http.Request) net.Conn { return req.Context().Value(connKey{}).(net.Conn) }

// resetUnlessFinished calls respond. If the connection of an HTTP/1.0 request is closed meanwhile, or if
// respond panics, the client gets a reset. In HTTP/1.0, which nginx may use, an orderly close marks the
// end of a response, so an unfinished one would look complete.
func resetUnlessFinished(req *http.Request, respond func()) {
	tcp, ok := connOf(req).(*net.TCPConn)
	if !ok || req.ProtoAtLeast(1, 1) {
		respond()
		return
	}
	_ = tcp.SetLinger(0)
	isFinished := false
	defer func() {
		if isFinished {
			_ = tcp.SetLinger(-1)
		} else {
			_ = tcp.Close() // otherwise the server would first announce an orderly close over TLS
		}
	}()
	respond()
	isFinished = true
}

// interrupter ends a request at a cut-off. Canceling its context is not enough, because reads and
// writes ignore contexts.
type interrupter struct {
	log      *slog.Logger
	w        http.ResponseWriter
	req      *http.Request
	cancel   context.CancelFunc
	stop     func() bool   // reports false if interrupt has been started
	returned chan struct{} // closed when the request's handler has returned
	done     chan struct{} // closed when interrupt has returned
}

// interruptAt arranges that cancel is called and the request's I/O fails when cutOff ends. The caller
// must defer a call of finish.
func (e *exchange) interruptAt(cutOff context.Context, cancel context.CancelFunc) *interrupter {
	i := &interrupter{
		log: e.gate.log, w: e.w, req: e.req, cancel: cancel,
		returned: make(chan struct{}), done: make(chan struct{}),
	}
	i.stop = context.AfterFunc(cutOff, i.interrupt)
	return i
}

func (i *interrupter) interrupt() {
	defer close(i.done)
	i.cancel()
	// Other requests share an HTTP/2 connection, so it is closed only if it is stalled.
	if i.req.ProtoMajor == 1 || !i.resetStream() {
		_ = connOf(i.req).Close()
	}
	select {
	case <-i.returned:
	case <-time.After(patience):
		i.log.Warn("a handler has not returned although its context has ended", "method", i.req.Method, "path", i.req.URL.Path)
	}
}

// resetStream ends an HTTP/2 request, and reports false if its client accepts no more data.
func (i *interrupter) resetStream() bool {
	_ = http.NewResponseController(i.w).SetWriteDeadline(time.Unix(1, 0))
	select {
	case <-i.req.Context().Done(): // the server ends this context when it has sent the reset
		return true
	case <-time.After(patience):
		return false
	}
}

// finish aborts the response if the request was interrupted, so that it does not look complete.
func (i *interrupter) finish() {
	close(i.returned)
	if !i.stop() {
		<-i.done // w must not be used after the handler has returned
		panic(http.ErrAbortHandler)
	}
}

// isHijacked reports whether a handler that has ended took over its connection, as for a WebSocket.
func isHijacked(w http.ResponseWriter) bool {
	_, err := w.Write(nil)
	return errors.Is(err, http.ErrHijacked)
}

// connSet holds connections that others use and may close at any time.
type connSet struct {
	mu    sync.Mutex
	conns []net.Conn
}

func (s *connSet) add(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.conns) == cap(s.conns) { // grow only if the connections are still open
		s.conns = slices.DeleteFunc(s.conns, isClosed)
	}
	s.conns = append(s.conns, conn)
}

func (s *connSet) anyOpen() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = slices.DeleteFunc(s.conns, isClosed)
	return len(s.conns) > 0
}

func (s *connSet) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.conns {
		_ = conn.Close()
	}
	s.conns = nil
}

// isClosed reports whether this process has closed a socket. It neither reads nor writes.
func isClosed(conn net.Conn) bool {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}
