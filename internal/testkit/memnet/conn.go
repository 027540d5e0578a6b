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

// windowSize is how many bytes may be in flight in one direction before a writer blocks. It models socket buffers.
const windowSize = 1 << 20

// segmentSize is how many bytes arrive at once on a link with limited bandwidth.
const segmentSize = 4 << 10

// conn is one end of a connection. Its network's mutex guards it.
type conn struct {
	network       *Network
	local, remote address
	in, out       *pipe
	closed        bool
	readDeadline  time.Time // zero: no deadline
	writeDeadline time.Time
}

// pipe is one direction of a connection.
type pipe struct {
	network      *Network
	direction    direction
	queue        []message
	queuedBytes  int       // bytes in queue
	lastArrival  time.Time // when the last message of queue arrives
	transmitEnd  time.Time // when the last queued byte leaves the sender, if bandwidth is limited
	broken       bool      // the connection was reset
	readerClosed bool
	changed      *sync.Cond // wakes blocked readers and writers
}

// message is the data of one Write, or a segment of it. A message without data marks the end of the stream.
type message struct {
	arrival time.Time
	data    []byte
}

func (n *Network) newPipe(from, to string) *pipe {
	p := &pipe{network: n, direction: direction{from, to}, changed: sync.NewCond(&n.mu)}
	n.pipes[p] = struct{}{}
	return p
}

func (p *pipe) reset() {
	p.broken = true
	p.queue, p.queuedBytes = nil, 0
	delete(p.network.pipes, p)
	p.changed.Broadcast()
}

// send queues b behind all data that the link has yet to transmit.
func (p *pipe) send(delay time.Duration, b []byte) {
	bandwidth := p.network.links[p.direction].Bandwidth
	if bandwidth <= 0 {
		p.push(delay, b)
		return
	}
	if now := time.Now(); p.transmitEnd.Before(now) {
		p.transmitEnd = now
	}
	for part := range slices.Chunk(b, segmentSize) {
		p.transmitEnd = p.transmitEnd.Add(time.Duration(len(part)) * time.Second / time.Duration(bandwidth))
		p.push(time.Until(p.transmitEnd)+delay, part)
	}
}

func (p *pipe) push(delay time.Duration, b []byte) {
	if at := time.Now().Add(delay); at.After(p.lastArrival) {
		p.lastArrival = at
	}
	p.queue = append(p.queue, message{p.lastArrival, b})
	p.queuedBytes += len(b)
	p.changed.Broadcast()
}

// pop reads from the first message.
func (p *pipe) pop(b []byte) (int, error) {
	head := &p.queue[0]
	if len(head.data) == 0 {
		return 0, io.EOF
	}
	count := copy(b, head.data)
	head.data = head.data[count:]
	p.queuedBytes -= count
	if len(head.data) == 0 {
		p.queue = p.queue[1:]
	}
	p.changed.Broadcast()
	return count, nil
}

// wait blocks until p changes or until the earliest of the given times. Zero times are ignored.
func (p *pipe) wait(times ...time.Time) {
	for _, at := range times {
		if !at.IsZero() {
			defer time.AfterFunc(time.Until(at), func() {
				p.network.mu.Lock() // ensures that Wait has begun, so the wake-up is not lost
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
		if len(p.queue) > 0 && c.network.isConnected(p.direction) && c.network.allowsSize(p.direction, len(p.queue[0].data)) {
			arrival = p.queue[0].arrival
		}
		err := c.checkUsable(p, c.readDeadline)
		switch {
		case err != nil || len(b) == 0:
			return 0, err
		case !arrival.IsZero() && !arrival.After(time.Now()):
			return p.pop(b)
		}
		p.wait(arrival, c.readDeadline)
	}
}

// Write implements net.Conn. One call is one message.
func (c *conn) Write(b []byte) (int, error) {
	delay, lost := c.network.drawFaults(c.out.direction)
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for p := c.out; ; p.wait(c.writeDeadline) {
		err := c.checkUsable(p, c.writeDeadline)
		switch {
		case err != nil:
			return 0, err
		case p.readerClosed && c.network.isConnected(c.in.direction):
			return 0, syscall.EPIPE
		case p.queuedBytes > 0 && p.queuedBytes+len(b) > windowSize:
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

// checkUsable returns an error if c is closed, the deadline has passed or p was reset.
func (c *conn) checkUsable(p *pipe, deadline time.Time) error {
	switch {
	case c.closed:
		return net.ErrClosed
	case !deadline.IsZero() && !deadline.After(time.Now()):
		return os.ErrDeadlineExceeded
	case p.broken:
		return syscall.ECONNRESET
	}
	return nil
}

// Close implements net.Conn. Data that was written before Close is still delivered.
func (c *conn) Close() error {
	delay, _ := c.network.drawFaults(c.out.direction)
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	if !c.out.broken {
		c.out.push(delay, nil)
	}
	c.in.readerClosed = true
	c.in.queue, c.in.queuedBytes = nil, 0
	if c.out.readerClosed { // the other end is closed as well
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
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readDeadline, c.in, t) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeDeadline, c.out, t) }

func (c *conn) setDeadline(deadline *time.Time, p *pipe, t time.Time) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	*deadline = t
	p.changed.Broadcast()
	return nil
}
