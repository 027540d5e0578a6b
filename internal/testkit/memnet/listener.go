package memnet

import (
	"net"
	"sync"
)

// listener accepts the connections that are dialed to its address. Its network's mutex guards it. It is closed once
// it is no longer in network.listeners.
type listener struct {
	network *Network
	host    string
	addr    address
	queue   []*conn
	changed *sync.Cond
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for l.network.listeners[l.addr] == l {
		if len(l.queue) > 0 {
			c := l.queue[0]
			l.queue = l.queue[1:]
			return c, nil
		}
		l.changed.Wait()
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener. Connections that were not accepted are reset.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.addr] != l {
		return net.ErrClosed
	}
	l.close()
	return nil
}

func (l *listener) close() {
	delete(l.network.listeners, l.addr)
	for _, c := range l.queue {
		c.in.reset()
		c.out.reset()
	}
	l.changed.Broadcast()
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.addr }
