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
	max                       int
	defaultQueue, holderQueue *IdleQueue

	mu                  sync.Mutex
	openCount           int
	byHost              map[string][]*Conn
	prioritySlotsByHost map[string]int // priority slots in use, by host
}

// NewConns returns a set of up to max connections. A connection's reads wait in the queue others until Conn.Prefer is
// called, and in the queue holders afterwards. Both queues may be nil.
func NewConns(max int, others, holders *IdleQueue) *Conns {
	return &Conns{max: max, defaultQueue: others, holderQueue: holders, byHost: map[string][]*Conn{}, prioritySlotsByHost: map[string]int{}}
}

// Add adds a connection from host, and returns the wrapper c that the caller must use instead of conn. If the set was
// full, Add closes another connection and returns it as evicted.
func (s *Conns) Add(conn net.Conn, host string) (c, evicted *Conn) {
	c = &Conn{Conn: conn, set: s, host: host}
	c.queue.Store(s.defaultQueue)
	c.lastRead.Store(time.Now().UnixNano())
	s.mu.Lock()
	if s.openCount >= s.max {
		evicted = s.chooseVictim()
		s.remove(evicted) // remove it before unlocking, or the next Add would choose it too
	}
	s.openCount++
	s.byHost[host] = append(s.byHost[host], c)
	s.mu.Unlock()
	if evicted != nil {
		evicted.Close()
	}
	return c, evicted
}

// remove takes c out of the set and frees its priority slot. s.mu must be held.
func (s *Conns) remove(c *Conn) {
	if c.removed {
		return
	}
	s.openCount--
	c.removed = true
	if c.hasPrioritySlot {
		s.prioritySlotsByHost[c.host]--
	}
	s.byHost[c.host] = slices.DeleteFunc(s.byHost[c.host], func(o *Conn) bool { return o == c })
	if len(s.byHost[c.host]) == 0 {
		delete(s.byHost, c.host)
		delete(s.prioritySlotsByHost, c.host)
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
	return s.openCount, ofOneHost, s.max
}
