package httplimit

import (
	"context"
	"net"
	"net/http"
	"sync"

	"github.com/raftlease/raftlease/internal/network/admission"
)

// maxUnhandledRequests limits the HTTP/2 requests, across all connections, that have not reached the handler. Each
// request can take 200 kB.
const maxUnhandledRequests = 2048

// See RFC 9113, sections 3.4, 4.1 and 6.2.
const (
	h2Preface          = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	h2FrameHeaderSize  = 9 // payload length (3 bytes), type (1), flags (1), stream (4)
	h2HeadersFrameType = 1
)

// Listener wraps ln to limit the HTTP/2 requests that never reach the handler. net/http rejects some requests itself,
// such as a request with a forbidden header, and keeps a goroutine until the caller reads the rejection. When there are
// too many such requests, the connection of the oldest is closed.
func Listener(ln net.Listener) net.Listener {
	return requestCountingListener{ln, admission.NewBytes(maxUnhandledRequests)}
}

type requestCountingListener struct {
	net.Listener
	budget *admission.Bytes
}

// Accept implements net.Listener.
func (l requestCountingListener) Accept() (net.Conn, error) {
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

// requestCountingConn is a connection that counts the HTTP/2 HEADERS frames that it reads, without altering the stream.
// Trailers and frames that net/http drops stay counted until the connection closes. Guessing which frames net/http has
// dropped would let a peer evade the limit.
type requestCountingConn struct {
	net.Conn
	budget *admission.Bytes

	// Parser state, used only by Read.
	prefaceBytesRead int // bytes of the preface read so far; -1 if the protocol is not HTTP/2
	frameHeader      [h2FrameHeaderSize]byte
	headerBytesRead  int // bytes of the frame header read so far
	payloadBytesLeft int // payload bytes before the next frame header

	mu                sync.Mutex
	unhandledRequests []*admission.Message // oldest first
	closed            bool
}

// Read implements net.Conn.
func (c *requestCountingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for b = b[:n]; len(b) > 0 && c.prefaceBytesRead >= 0; {
		b = b[c.scan(b):]
	}
	return n, err
}

// scan consumes b up to the end of the current frame's header or payload, and returns the number of bytes consumed.
func (c *requestCountingConn) scan(b []byte) (n int) {
	switch {
	case c.prefaceBytesRead < len(h2Preface):
		c.prefaceBytesRead++
		if b[0] != h2Preface[c.prefaceBytesRead-1] {
			c.prefaceBytesRead = -1
		}
		return 1
	case c.payloadBytesLeft > 0:
		n = min(c.payloadBytesLeft, len(b))
		c.payloadBytesLeft -= n
	default:
		n = copy(c.frameHeader[c.headerBytesRead:], b)
		c.headerBytesRead += n
		if c.headerBytesRead == h2FrameHeaderSize {
			c.headerBytesRead, c.payloadBytesLeft = 0, int(c.frameHeader[0])<<16|int(c.frameHeader[1])<<8|int(c.frameHeader[2])
		}
	}
	if c.headerBytesRead == 0 && c.payloadBytesLeft == 0 && c.frameHeader[3] == h2HeadersFrameType { // count only complete frames: reading the payload may be delayed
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
	request := c.budget.Begin(func() { c.Conn.Close() }) // closing the inner connection makes net/http close c
	c.unhandledRequests = append(c.unhandledRequests, request)
	c.mu.Unlock()
	request.Add(1)
}

// requestHandled removes the oldest request from the count. A busy connection thus has only recent requests counted,
// and is not evicted first.
func (c *requestCountingConn) requestHandled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.unhandledRequests) > 0 {
		c.unhandledRequests[0].Done()
		c.unhandledRequests = c.unhandledRequests[1:]
	}
}

// Close implements net.Conn.
func (c *requestCountingConn) Close() error {
	err := c.Conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, request := range c.unhandledRequests {
		request.Done()
	}
	c.unhandledRequests, c.closed = nil, true
	return err
}
