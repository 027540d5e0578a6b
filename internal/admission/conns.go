package admission

import (
	"net"
	"slices"
	"sync"
	"time"
)

// Conns is a limited set of open connections. When it is full, a new connection evicts the longest-idle
// connection of the host that has the most. It is safe for concurrent use.
type Conns struct {
	max             int
	others, holders *IdleQueue

	mu     sync.Mutex
	open   int
	byHost map[string][]*Conn
	slots  map[string]int // priority slots in use, by host
}

// NewConns returns a set of up to max connections. Their reads wait in the queue others, or in holders
// after Conn.Prefer. Both queues may be nil.
func NewConns(max int, others, holders *IdleQueue) *Conns {
	return &Conns{max: max, others: others, holders: holders, byHost: map[string][]*Conn{}, slots: map[string]int{}}
}

// Add adds a connection from host, and returns c to be used in its place. If that closes another
// connection, Add returns it as evicted.
func (s *Conns) Add(conn net.Conn, host string) (c, evicted *Conn) {
	c = &Conn{Conn: conn, set: s, host: host}
	c.queue.Store(s.others)
	c.lastRead.Store(time.Now().UnixNano())
	s.mu.Lock()
	if s.open >= s.max {
		evicted = s.chooseVictim()
		s.remove(evicted) // now, or the next Add would choose it too
	}
	s.open++
	s.byHost[host] = append(s.byHost[host], c)
	s.mu.Unlock()
	if evicted != nil {
		evicted.Close()
	}
	return c, evicted
}

// remove requires s.mu.
func (s *Conns) remove(c *Conn) {
	if c.removed {
		return
	}
	s.open--
	c.removed = true
	if c.hasSlot {
		s.slots[c.host]--
	}
	s.byHost[c.host] = slices.DeleteFunc(s.byHost[c.host], func(o *Conn) bool { return o == c })
	if len(s.byHost[c.host]) == 0 {
		delete(s.byHost, c.host)
		delete(s.slots, c.host)
	}
}

// chooseVictim returns the connection to evict. It requires s.mu.
func (s *Conns) chooseVictim() (idlest *Conn) {
	largest := 0
	for _, conns := range s.byHost {
		for i := 0; i < len(conns) && len(conns) >= largest; i++ {
			if len(conns) > largest || conns[i].lastRead.Load() < idlest.lastRead.Load() {
				largest, idlest = len(conns), conns[i]
			}
		}
	}
	return idlest
}

// Use returns the number of open connections, the highest number from one host, and the limit.
func (s *Conns) Use() (open, ofOneHost, limit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conns := range s.byHost {
		ofOneHost = max(ofOneHost, len(conns))
	}
	return s.open, ofOneHost, s.max
}
