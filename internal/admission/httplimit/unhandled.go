package httplimit

import (
	"context"
	"net"
	"net/http"
	"sync"

	"github.com/raftlease/raftlease/internal/admission"
)

// maxUnhandled limits the HTTP/2 requests of all connections that have not reached the handler. Each
// can take 200 kB.
const maxUnhandled = 2048

// See RFC 9113, sections 3.4, 4.1 and 6.2.
const (
	h2Preface   = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	h2FrameHead = 9 // payload length (3 bytes), type (1), flags (1), stream (4)
	h2Headers   = 1
)

// Listener wraps ln to limit the HTTP/2 requests that never reach the handler. net/http rejects some
// requests itself, such as one with a forbidden header, and keeps a goroutine until the rejection is
// read. When there are too many, the connection of the oldest is closed.
func Listener(ln net.Listener) net.Listener { return listener{ln, admission.NewBytes(maxUnhandled)} }

type listener struct {
	net.Listener
	budget *admission.Bytes
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &requestCountingConn{Conn: conn, budget: l.budget}, nil
}

type connKey struct{}

func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// Conn returns the connection of a request's context as it was before Listener wrapped it, or nil.
func Conn(ctx context.Context) net.Conn {
	conn, _ := ctx.Value(connKey{}).(net.Conn)
	if c, wrapped := conn.(*requestCountingConn); wrapped {
		return c.Conn
	}
	return conn
}

// countHandled removes each request that reaches the handler from its connection's count, and charges it to the
// connection's credit.
func countHandled(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, wrapped := r.Context().Value(connKey{}).(*requestCountingConn); wrapped {
			c.requestHandled()
		}
		if p := PacedOf(r.Context()); p != nil {
			p.ChargeCall(r.ProtoMajor == 1)
		}
		next.ServeHTTP(w, r)
	})
}

// requestCountingConn is a connection that counts the HEADERS frames that it reads, and never alters the stream.
// Trailers and dropped frames count too, until the connection closes, because a peer could defeat any guess at what
// net/http has done with a frame.
type requestCountingConn struct {
	net.Conn
	budget *admission.Bytes

	// Only Read uses these.
	preface int // bytes of the preface read so far; -1 if the protocol is not HTTP/2
	head    [h2FrameHead]byte
	filled  int // bytes of head
	payload int // bytes until the next head

	mu       sync.Mutex
	requests []*admission.Message // oldest first
	closed   bool
}

// Read implements net.Conn.
func (c *requestCountingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for b = b[:n]; len(b) > 0 && c.preface >= 0; {
		b = b[c.scan(b):]
	}
	return n, err
}

// scan consumes b up to the end of a frame's head or payload, and returns the number of bytes.
func (c *requestCountingConn) scan(b []byte) (n int) {
	switch {
	case c.preface < len(h2Preface):
		c.preface++
		if b[0] != h2Preface[c.preface-1] {
			c.preface = -1
		}
		return 1
	case c.payload > 0:
		n = min(c.payload, len(b))
		c.payload -= n
	default:
		n = copy(c.head[c.filled:], b)
		c.filled += n
		if c.filled == h2FrameHead {
			c.filled, c.payload = 0, int(c.head[0])<<16|int(c.head[1])<<8|int(c.head[2])
		}
	}
	if c.filled == 0 && c.payload == 0 && c.head[3] == h2Headers { // not earlier: reading the payload may wait for idle time
		c.requestArrived()
	}
	return n
}

func (c *requestCountingConn) requestArrived() {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	request := c.budget.Begin(func() { c.Conn.Close() }) // net/http then closes c
	c.requests = append(c.requests, request)
	c.mu.Unlock()
	request.Add(1)
}

// requestHandled removes the oldest request from the count, so that a busy connection has only recent ones.
func (c *requestCountingConn) requestHandled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.requests) > 0 {
		c.requests[0].Done()
		c.requests = c.requests[1:]
	}
}

// Close implements net.Conn.
func (c *requestCountingConn) Close() error {
	err := c.Conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, request := range c.requests {
		request.Done()
	}
	c.requests, c.closed = nil, true
	return err
}
