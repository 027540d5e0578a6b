package admission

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

// longQueue is the most connections of a host that are served in order. Beyond it the newest comes first:
// in order, each would wait behind a whole flood, and an election needs several, one after the other.
const longQueue = 64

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
		l.take(largest, false).Close()
	}
	l.changed.Signal()
}

// Next waits for a connection, and returns one of the host whose turn it is; nil after Close.
func (l *Lobby) Next() net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.waiting == 0 {
		if l.closed {
			return nil
		}
		l.changed.Wait()
	}
	return l.take(0, len(l.from[l.hosts[0]]) > longQueue)
}

// Use returns how many connections wait, and how many may.
func (l *Lobby) Use() (waiting, most int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waiting, l.max
}

// take removes the oldest or newest connection of l.hosts[i], and moves that host to the end. l.mu is held.
func (l *Lobby) take(i int, newest bool) net.Conn {
	host := l.hosts[i]
	conns := l.from[host]
	conn, rest := conns[0], conns[1:]
	if last := len(conns) - 1; newest {
		conn, rest = conns[last], conns[:last]
	}
	l.waiting--
	l.hosts = slices.Delete(l.hosts, i, i+1)
	if len(rest) == 0 {
		delete(l.from, host)
	} else {
		l.from[host], l.hosts = rest, append(l.hosts, host)
	}
	return conn
}

// Close closes the connections that wait, and all that are added later. Idempotent.
func (l *Lobby) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for l.waiting > 0 {
		l.take(0, false).Close()
	}
	l.changed.Broadcast()
}
