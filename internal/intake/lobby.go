package intake

import (
	"net"
	"slices"
	"sync"
)

// Lobby holds accepted connections until there is time for their handshakes. Hosts take turns: in the
// system's own backlog, a member would wait behind all connections of a flood. Safe for concurrent use.
type Lobby struct {
	max int

	mu      sync.Mutex
	changed sync.Cond
	closed  bool
	waiting int
	from    map[string][]net.Conn // the oldest first
	hosts   []string              // the keys of from, the next first
}

// NewLobby returns room for max connections.
func NewLobby(max int) *Lobby {
	l := &Lobby{max: max, from: map[string][]net.Conn{}}
	l.changed.L = &l.mu
	return l
}

// Add takes a connection from host. One too many closes the oldest of the host that has most.
func (l *Lobby) Add(conn net.Conn, host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		conn.Close()
		return
	}
	if l.from[host] = append(l.from[host], conn); len(l.from[host]) == 1 {
		l.hosts = append(l.hosts, host)
	}
	if l.waiting++; l.waiting > l.max {
		largest, most := 0, 0
		for i, h := range l.hosts {
			if n := len(l.from[h]); n > most {
				largest, most = i, n
			}
		}
		l.take(largest).Close()
	}
	l.changed.Signal()
}

// Next waits for a connection, and returns the oldest of the host whose turn it is; nil after Close.
func (l *Lobby) Next() net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.waiting == 0 {
		if l.closed {
			return nil
		}
		l.changed.Wait()
	}
	return l.take(0)
}

// take removes the oldest connection of l.hosts[i], and moves that host to the end. l.mu is held.
func (l *Lobby) take(i int) net.Conn {
	host := l.hosts[i]
	conns := l.from[host]
	l.waiting--
	l.hosts = slices.Delete(l.hosts, i, i+1)
	if len(conns) == 1 {
		delete(l.from, host)
	} else {
		l.from[host], l.hosts = conns[1:], append(l.hosts, host)
	}
	return conns[0]
}

// Close closes the connections that wait, and all that are added later. Idempotent.
func (l *Lobby) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for l.waiting > 0 {
		l.take(0).Close()
	}
	l.changed.Broadcast()
}
