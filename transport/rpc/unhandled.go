package rpc

import (
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/intake"
)

// Of HTTP/2; RFC 9113, sections 3.4, 4.1, 6.2 and 6.10.
const (
	h2Preface      = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	h2FrameHead    = 9 // length of the payload (3 bytes), type (1), flags (1), stream (4)
	h2Headers      = 1
	h2Continuation = 9
	h2EndHeaders   = 4 // a flag of both
)

// handlerTimeout is how long a request may take to reach the handler while the next one waits.
const handlerTimeout = 2 * time.Second

// mostUnhandled is how many connections may have a request that has not reached the handler.
var mostUnhandled = 1024

var errUnhandled = errors.New("a request has not reached the handler")

// unhandled is a connection that has at most one HTTP/2 request which has not reached the handler. net/http
// answers some by itself, such as one with a forbidden header, and keeps each until that is read. No limit of
// the handler sees those, and a stranger can send them (G8). Other requests reach it in an instant. So the next
// request waits for that, or ends the connection; and of too many such connections the oldest is closed.
type unhandled struct {
	net.Conn
	all   *intake.Bytes
	place chan struct{} // has an element from the first byte of a request until it is handled

	// Only Read uses these.
	preface int // bytes of it that have come; -1 if this is no HTTP/2
	head    [h2FrameHead]byte
	filled  int    // bytes of head
	payload int    // bytes up to the next head
	stream  uint32 // the latest; headers of an earlier one are trailers
	opens   bool   // its headers are not complete

	mu      sync.Mutex
	request *intake.Message // nil for none
	closed  bool
}

// unhandledListener returns each connection as an unhandled.
type unhandledListener struct {
	net.Listener
	all *intake.Bytes
}

// Accept implements net.Listener.
func (l unhandledListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &unhandled{Conn: conn, all: l.all, place: make(chan struct{}, 1)}, nil
}

// Read implements net.Conn. It never goes beyond a frame, so net/http has one request before the next waits for it.
func (c *unhandled) Read(b []byte) (n int, err error) {
	switch {
	case c.preface < 0:
		return c.Conn.Read(b)
	case c.preface < len(h2Preface):
		n, err = c.Conn.Read(b[:min(len(b), len(h2Preface)-c.preface)])
		if c.preface += n; string(b[:n]) != h2Preface[c.preface-n:c.preface] {
			c.preface = -1
		}
		return n, err
	case c.payload > 0:
		n, err = c.Conn.Read(b[:min(len(b), c.payload)])
		c.payload -= n
	default:
		n, err = c.Conn.Read(b[:min(len(b), h2FrameHead-c.filled)])
		if c.filled += copy(c.head[c.filled:], b[:n]); c.filled < h2FrameHead {
			return n, err
		}
		if !c.beginFrame() {
			return 0, errUnhandled
		}
	}
	if kind := c.head[3]; c.opens && c.payload == 0 && (kind == h2Headers || kind == h2Continuation) && c.head[4]&h2EndHeaders != 0 {
		c.opens = false
		c.arrived()
	}
	return n, err
}

// beginFrame takes in the head of a frame, and reports whether that may be read.
func (c *unhandled) beginFrame() bool {
	c.filled, c.payload = 0, int(binary.BigEndian.Uint32(c.head[:])>>8)
	stream := binary.BigEndian.Uint32(c.head[5:]) &^ (1 << 31)
	if c.head[3] != h2Headers || stream <= c.stream {
		return true
	}
	c.stream, c.opens = stream, true
	select {
	case c.place <- struct{}{}:
		return true
	case <-time.After(handlerTimeout):
		return false
	}
}

// arrived counts the request whose headers have come.
func (c *unhandled) arrived() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.request = c.all.Begin(func() { c.Conn.Close() }) // net/http then closes c
		c.request.Add(1)
	}
}

// handled lets the next request come. Nothing happens for nil.
func (c *unhandled) handled() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.request != nil {
		c.request.Done()
		c.request = nil
		<-c.place
	}
}

// Close implements net.Conn.
func (c *unhandled) Close() error {
	err := c.Conn.Close()
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.handled()
	return err
}
