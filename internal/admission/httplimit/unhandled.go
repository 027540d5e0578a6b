package rpc

import (
	"net"
	"sync"

	"github.com/raftlease/raftlease/internal/admission"
)

// mostUnhandled is how many HTTP/2 requests of all connections may not have reached the handler. One may take
// 200 kB.
var mostUnhandled = 2048

// unhandled is a connection that counts the HTTP/2 requests which have not reached the handler. net/http
// answers some by itself, such as one with a forbidden header, and keeps a goroutine for each until that
// is read. No limit of the handler sees those, and a stranger can send them (G8). Other requests are counted
// for an instant. When there are too many, the connection of the oldest is closed.
//
// Every HEADERS frame counts, also trailers and what net/http drops, and for as long as its connection is open:
// a guess at what net/http has made of one could be led astray.
type unhandled struct {
	net.Conn
	all *admission.Bytes

	// Only Read uses these.
	preface int // bytes of it that have come; -1 if this is no HTTP/2
	frames  frames

	mu       sync.Mutex
	requests []*admission.Message // the oldest first
	closed   bool
}

// Read implements net.Conn.
func (c *unhandled) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for b = b[:n]; len(b) > 0 && c.preface >= 0; {
		b = b[c.scan(b):]
	}
	return n, err
}

// scan follows the frames through the beginning of b, and returns how many bytes that were.
func (c *unhandled) scan(b []byte) (n int) {
	if c.preface < len(h2Preface) {
		if c.preface++; b[0] != h2Preface[c.preface-1] {
			c.preface = -1
		}
		return 1
	}
	if n = c.frames.scan(b); c.frames.between() && c.frames.kind() == h2Headers { // not sooner: the read of the payload may wait in line
		c.arrived()
	}
	return n
}

// arrived counts a request.
func (c *unhandled) arrived() {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	request := c.all.Begin(func() { c.Conn.Close() }) // net/http then closes c
	c.requests = append(c.requests, request)
	c.mu.Unlock()
	request.Add(1)
}

// handled takes a request off the count: the oldest, so that a busy connection has only young ones. Nothing
// happens for nil.
func (c *unhandled) handled() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.requests) > 0 {
		c.requests[0].Done()
		c.requests = c.requests[1:]
	}
}

// Close implements net.Conn.
func (c *unhandled) Close() error {
	err := c.Conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, request := range c.requests {
		request.Done()
	}
	c.requests, c.closed = nil, true
	return err
}
