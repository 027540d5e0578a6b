package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// window is how many bytes may be under way in one direction before a writer
// waits, as a socket's buffers have it.
const window = 1 << 20

// segment is how many bytes arrive at once on a link with limited bandwidth.
const segment = 4 << 10

// conn is one end of a connection. Its network's mutex guards it.
type conn struct {
	network       *Network
	local, remote address
	in, out       *pipe
	closed        bool
	readBy        time.Time // zero: no deadline
	writeBy       time.Time
}

// pipe is one direction of a connection.
type pipe struct {
	network *Network
	way     way
	queue   []message
	size    int        // bytes in queue
	last    time.Time  // when the last message of queue arrives
	sent    time.Time  // when the last byte has left the sender, on a link with limited bandwidth
	broken  bool       // reset
	unread  bool       // the reading end is closed
	changed *sync.Cond // for either end
}

// message is what one Write sent, or a segment of it. Without bytes it is the end of the stream.
type message struct {
	at time.Time // of its arrival
	b  []byte
}

func (n *Network) pipe(from, to string) *pipe {
	p := &pipe{network: n, way: way{from, to}, changed: sync.NewCond(&n.mu)}
	n.pipes[p] = struct{}{}
	return p
}

func (p *pipe) reset() {
	p.broken = true
	p.queue, p.size = nil, 0
	delete(p.network.pipes, p)
	p.changed.Broadcast()
}

// send queues b behind all that the link has yet to transmit.
func (p *pipe) send(delay time.Duration, b []byte) {
	bandwidth := p.network.links[p.way].Bandwidth
	if bandwidth <= 0 {
		p.push(delay, b)
		return
	}
	if now := time.Now(); p.sent.Before(now) {
		p.sent = now
	}
	for part := range slices.Chunk(b, segment) {
		p.sent = p.sent.Add(time.Duration(len(part)) * time.Second / time.Duration(bandwidth))
		p.push(time.Until(p.sent)+delay, part)
	}
}

func (p *pipe) push(delay time.Duration, b []byte) {
	if at := time.Now().Add(delay); at.After(p.last) {
		p.last = at
	}
	p.queue = append(p.queue, message{p.last, b})
	p.size += len(b)
	p.changed.Broadcast()
}

// pop reads from the first message.
func (p *pipe) pop(b []byte) (int, error) {
	head := &p.queue[0]
	if len(head.b) == 0 {
		return 0, io.EOF
	}
	count := copy(b, head.b)
	head.b = head.b[count:]
	p.size -= count
	if len(head.b) == 0 {
		p.queue = p.queue[1:]
	}
	p.changed.Broadcast()
	return count, nil
}

// wait waits until p has changed, or one of these times that is not zero has come.
func (p *pipe) wait(times ...time.Time) {
	for _, at := range times {
		if !at.IsZero() {
			defer time.AfterFunc(time.Until(at), func() {
				p.network.mu.Lock() // the waiter waits by then
				defer p.network.mu.Unlock()
				p.changed.Broadcast()
			}).Stop()
		}
	}
	p.changed.Wait()
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for p := c.in; ; {
		var arrival time.Time
		if len(p.queue) > 0 && c.network.passable(p.way) && c.network.fits(p.way, len(p.queue[0].b)) {
			arrival = p.queue[0].at
		}
		err := c.usable(p, c.readBy)
		switch {
		case err != nil || len(b) == 0:
			return 0, err
		case !arrival.IsZero() && !arrival.After(time.Now()):
			return p.pop(b)
		}
		p.wait(arrival, c.readBy)
	}
}

// Write implements net.Conn. One call is one message.
func (c *conn) Write(b []byte) (int, error) {
	delay, lost := c.network.travel(c.out.way)
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for p := c.out; ; p.wait(c.writeBy) {
		err := c.usable(p, c.writeBy)
		switch {
		case err != nil:
			return 0, err
		case p.unread && c.network.passable(c.in.way):
			return 0, syscall.EPIPE
		case p.size > 0 && p.size+len(b) > window:
			continue
		case lost:
			c.in.reset()
			p.reset()
		case len(b) > 0:
			p.send(delay, slices.Clone(b))
		}
		return len(b), nil
	}
}

// usable says why nothing can pass p any more, or not until the deadline by.
func (c *conn) usable(p *pipe, by time.Time) error {
	switch {
	case c.closed:
		return net.ErrClosed
	case !by.IsZero() && !by.After(time.Now()):
		return os.ErrDeadlineExceeded
	case p.broken:
		return syscall.ECONNRESET
	}
	return nil
}

// Close implements net.Conn. What was written before still arrives.
func (c *conn) Close() error {
	delay, _ := c.network.travel(c.out.way)
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	if !c.out.broken {
		c.out.push(delay, nil)
	}
	c.in.unread = true
	c.in.queue, c.in.size = nil, 0
	if c.out.unread { // the other end is closed as well
		delete(c.network.pipes, c.in)
		delete(c.network.pipes, c.out)
	}
	c.in.changed.Broadcast()
	c.out.changed.Broadcast()
	return nil
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readBy, c.in, t) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeBy, c.out, t) }

func (c *conn) setDeadline(by *time.Time, p *pipe, t time.Time) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	*by = t
	p.changed.Broadcast()
	return nil
}
