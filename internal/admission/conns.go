package admission

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// mostSeats is how many connections from one origin may have the priority of holders; see Paced.Seat.
	mostSeats = 64
)

// Conns are the open connections of one kind. One more than there may be closes another:
// of those from where most come, the one that has said nothing for longest. Those of holders,
// who are silent between renewals, go last while they are at most half. Safe for concurrent use.
type Conns struct {
	max int

	mu    sync.Mutex
	open  int
	from  map[string][]*Conn
	seats map[string]int // how many of these are seated
}

// NewConns returns the place for up to max connections.
func NewConns(max int) *Conns {
	return &Conns{max: max, from: map[string][]*Conn{}, seats: map[string]int{}}
}

// Conn is a connection that leaves its Conns when it is closed.
type Conn struct {
	net.Conn
	all   *Conns
	from  string
	heard atomic.Int64 // when something last came, in Unix nanoseconds
	holds atomic.Bool  // see Paced.Prefer

	// Guarded by all.mu.
	seated, gone bool
}

// Add takes a connection in, which comes from there. Use c instead. closed is the one that had to go
// for it, or nil.
func (s *Conns) Add(conn net.Conn, from string) (c, closed *Conn) {
	c = &Conn{Conn: conn, all: s, from: from}
	c.heard.Store(time.Now().UnixNano())
	s.mu.Lock()
	if s.open >= s.max {
		closed = s.quietest()
		s.remove(closed) // now, or the next newcomer would count on it too
	}
	s.open++
	s.from[from] = append(s.from[from], c)
	s.mu.Unlock()
	if closed != nil {
		closed.Close()
	}
	return c, closed
}

// remove counts c no more. s.mu is held.
func (s *Conns) remove(c *Conn) {
	if c.gone {
		return
	}
	s.open--
	if c.gone = true; c.seated {
		s.seats[c.from]--
	}
	if s.from[c.from] = slices.DeleteFunc(s.from[c.from], func(o *Conn) bool { return o == c }); len(s.from[c.from]) == 0 {
		delete(s.from, c.from)
		delete(s.seats, c.from)
	}
}

// quietest returns the connection that has to go. s.mu is held.
func (s *Conns) quietest() *Conn {
	var ofAll, ofOthers *Conn
	most, others := 0, 0 // others: how many more there are of them than of holders
	for _, conns := range s.from {
		if len(conns) < most {
			continue
		}
		if len(conns) > most {
			most, others, ofAll, ofOthers = len(conns), 0, nil, nil
		}
		for _, c := range conns {
			if ofAll = c.quieter(ofAll); c.holds.Load() {
				others--
			} else {
				others, ofOthers = others+1, c.quieter(ofOthers)
			}
		}
	}
	if others < 0 { // else newcomers would only close each other
		return ofAll
	}
	return ofOthers
}

// quieter returns the one that has said nothing for longer. other may be nil.
func (c *Conn) quieter(other *Conn) *Conn {
	if other == nil || c.heard.Load() < other.heard.Load() {
		return c
	}
	return other
}

// Len returns how many there are.
func (s *Conns) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open
}

// Largest returns how many there are from where most come.
func (s *Conns) Largest() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conns := range s.from {
		n = max(n, len(conns))
	}
	return n
}

// Max returns how many there may be.
func (s *Conns) Max() int { return s.max }

// seat gives c a seat if one is free, and reports whether c has one.
func (c *Conn) seat() bool {
	c.holds.Store(true)
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	if !c.seated && !c.gone && c.all.seats[c.from] < mostSeats {
		c.seated = true
		c.all.seats[c.from]++
	}
	return c.seated
}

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
	c.all.remove(c)
	c.all.mu.Unlock()
	return c.Conn.Close()
}
