package intake

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Conns are the open connections of one kind. One more than there may be closes another:
// of those from where most come, the one that has said nothing for longest. Safe for
// concurrent use.
type Conns struct {
	max int

	mu   sync.Mutex
	open map[*Conn]struct{}
	from map[string]int
}

// NewConns returns the place for up to max connections.
func NewConns(max int) *Conns {
	return &Conns{max: max, open: map[*Conn]struct{}{}, from: map[string]int{}}
}

// Conn is a connection that leaves its Conns when it is closed.
type Conn struct {
	net.Conn
	all   *Conns
	from  string
	heard atomic.Int64 // when something last came, in Unix nanoseconds
}

// Add takes a connection in, which comes from there. Use what it returns instead.
func (s *Conns) Add(conn net.Conn, from string) *Conn {
	c := &Conn{Conn: conn, all: s, from: from}
	c.heard.Store(time.Now().UnixNano())
	s.mu.Lock()
	var last *Conn
	if len(s.open) >= s.max {
		last = s.quietest()
	}
	s.open[c] = struct{}{}
	s.from[from]++
	s.mu.Unlock()
	if last != nil {
		last.Close()
	}
	return c
}

// quietest returns the connection that has to go. s.mu is held.
func (s *Conns) quietest() (last *Conn) {
	for c := range s.open {
		if last == nil || s.from[c.from] > s.from[last.from] ||
			s.from[c.from] == s.from[last.from] && c.heard.Load() < last.heard.Load() {
			last = c
		}
	}
	return last
}

// Len returns how many there are.
func (s *Conns) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}

// Max returns how many there may be.
func (s *Conns) Max() int { return s.max }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.heard.Store(time.Now().UnixNano())
	}
	return n, err
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.all.mu.Lock()
	if _, open := c.all.open[c]; open {
		delete(c.all.open, c)
		if c.all.from[c.from]--; c.all.from[c.from] == 0 {
			delete(c.all.from, c.from)
		}
	}
	c.all.mu.Unlock()
	return c.Conn.Close()
}
