package admission

import (
	"net"
	"slices"
	"sync"
)

// AcceptQueue holds accepted connections until the node can start their handshakes. It serves the remote hosts
// round-robin. In the kernel's backlog, a member would wait behind every connection of a flood. It is safe for
// concurrent use.
type AcceptQueue struct {
	max int

	mu          sync.Mutex
	changed     sync.Cond
	closed      bool
	queuedCount int
	byHost      map[string][]net.Conn // oldest first
	hosts       []string              // the keys of byHost, in serving order
}

// If a host has more than lifoThreshold queued connections, its newest connection is served first. A member may share
// its address with the source of a flood, and an election needs several connections in sequence.
const lifoThreshold = 64

// NewAcceptQueue returns a queue for up to max connections.
func NewAcceptQueue(max int) *AcceptQueue {
	q := &AcceptQueue{max: max, byHost: map[string][]net.Conn{}}
	q.changed.L = &q.mu
	return q
}

// Add queues a connection from host. If the queue is full, Add closes the oldest connection of the host that has the
// most connections.
func (q *AcceptQueue) Add(conn net.Conn, host string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		conn.Close()
		return
	}
	q.byHost[host] = append(q.byHost[host], conn)
	if len(q.byHost[host]) == 1 {
		q.hosts = append(q.hosts, host)
	}
	q.queuedCount++
	if q.queuedCount > q.max {
		largest := slices.MaxFunc(q.hosts, func(a, b string) int { return len(q.byHost[a]) - len(q.byHost[b]) })
		q.dequeue(slices.Index(q.hosts, largest), false).Close()
	}
	q.changed.Signal()
}

// Next blocks until it can return a connection of the host whose turn it is. It returns nil after Close.
func (q *AcceptQueue) Next() net.Conn {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.queuedCount == 0 {
		if q.closed {
			return nil
		}
		q.changed.Wait()
	}
	return q.dequeue(0, len(q.byHost[q.hosts[0]]) > lifoThreshold)
}

// Use returns the number of queued connections, and the limit.
func (q *AcceptQueue) Use() (waiting, limit int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.queuedCount, q.max
}

// dequeue removes the oldest or newest connection of q.hosts[i], and moves that host to the end. q.mu must be held.
func (q *AcceptQueue) dequeue(i int, newest bool) net.Conn {
	host := q.hosts[i]
	conns := q.byHost[host]
	conn, rest := conns[0], conns[1:]
	if last := len(conns) - 1; newest {
		conn, rest = conns[last], conns[:last]
	}
	q.queuedCount--
	q.hosts = slices.Delete(q.hosts, i, i+1)
	if len(rest) == 0 {
		delete(q.byHost, host)
	} else {
		q.byHost[host], q.hosts = rest, append(q.hosts, host)
	}
	return conn
}

// Close closes the queued connections, and all that are added later. It is idempotent.
func (q *AcceptQueue) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for q.queuedCount > 0 {
		q.dequeue(0, false).Close()
	}
	q.changed.Broadcast()
}
