// Package relay is a TCP relay for tests. It can block or delay the traffic in either direction, like a network
// that loses packets or is slow. It never resets a connection or drops data, because TCP would retransmit lost
// packets.
package relay

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// Direction controls one direction of a relay. The zero value forwards everything immediately. It is safe for
// concurrent use.
type Direction struct {
	mu      sync.Mutex
	cut     bool
	delay   time.Duration
	changed chan struct{} // closed when cut or delay is set; nil while there is no waiter
}

// Cut blocks or unblocks all traffic. Blocked data is delivered when the cut ends.
func (d *Direction) Cut(cut bool) { d.set(func() { d.cut = cut }) }

// Delay sets the latency of data that is sent from now on.
func (d *Direction) Delay(delay time.Duration) { d.set(func() { d.delay = delay }) }

func (d *Direction) set(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

// currentDelay returns the latency of data that arrives now.
func (d *Direction) currentDelay() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.delay
}

// blocked returns nil if d is not cut. Otherwise it returns a channel that is closed when d's settings next change.
func (d *Direction) blocked() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.cut {
		return nil
	}
	if d.changed == nil {
		d.changed = make(chan struct{})
	}
	return d.changed
}

// Relay accepts connections and forwards their traffic to and from a target.
type Relay struct {
	listener net.Listener
	dial     func(context.Context) (net.Conn, error)
	to, from *Direction

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Start relays each connection that ln accepts to a connection that dial opens. The argument to controls the traffic
// toward the target, and the argument from controls the return traffic. Close stops the relay and closes ln.
func Start(ln net.Listener, dial func(context.Context) (net.Conn, error), to, from *Direction) *Relay {
	r := &Relay{listener: ln, dial: dial, to: to, from: from}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.wg.Go(r.accept)
	return r
}

// Close closes the listener and all connections, and waits for the relay's goroutines.
func (r *Relay) Close() {
	r.cancel()
	_ = r.listener.Close()
	r.wg.Wait()
}

func (r *Relay) accept() {
	for {
		in, err := r.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil {
			r.wg.Go(func() { r.serve(in) })
		}
	}
}

// serve relays one connection until either side closes it.
func (r *Relay) serve(in net.Conn) {
	defer in.Close()
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	out, err := r.dial(ctx)
	if err != nil {
		return
	}
	defer out.Close()
	stop := context.AfterFunc(ctx, func() {
		in.Close()
		out.Close()
	})
	defer stop()
	var both sync.WaitGroup
	both.Go(func() {
		defer cancel()
		pump(ctx, out, in, r.to)
	})
	both.Go(func() {
		defer cancel()
		pump(ctx, in, out, r.from)
	})
	both.Wait()
}

// chunk is the data of one read, with the time at which to deliver it.
type chunk struct {
	bytes     []byte
	deliverAt time.Time
}

// pump copies src to dst in order, and delivers each chunk after d's delay. While it waits, it reads ahead by a bounded
// amount, like the buffers of a network.
func pump(ctx context.Context, dst io.Writer, src io.Reader, d *Direction) {
	chunks := make(chan chunk, 256)
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() {
		defer close(chunks)
		for {
			buf := make([]byte, 16<<10)
			n, err := src.Read(buf)
			if n > 0 {
				select {
				case chunks <- chunk{buf[:n], time.Now().Add(d.currentDelay())}:
				case <-ctx.Done():
					return
				}
			}
			if err != nil {
				return
			}
		}
	})
	for c := range chunks {
		if !awaitDelivery(ctx, d, c.deliverAt) {
			return
		}
		if _, err := dst.Write(c.bytes); err != nil {
			return
		}
	}
}

// awaitDelivery waits until the time due, and then until d is not cut. It returns false if ctx ends first.
func awaitDelivery(ctx context.Context, d *Direction, due time.Time) bool {
	timer := time.NewTimer(time.Until(due))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return false
	}
	for {
		changed := d.blocked()
		if changed == nil {
			return ctx.Err() == nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}
