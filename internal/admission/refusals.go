package admission

import (
	"maps"
	"net"
	"sync"
	"time"
)

const (
	logInterval = time.Minute
	maxHosts    = 1000
)

// Refusals rate-limits log messages about peers. The zero value is ready and safe for concurrent use.
type Refusals struct {
	mu     sync.Mutex
	logged map[string]time.Time
}

// ShouldLog reports whether to log a message about addr. It allows one per minute for each host. All hosts beyond
// maxHosts share one allowance.
func (r *Refusals) ShouldLog(addr net.Addr) bool {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		host = addr.String()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if len(r.logged) >= maxHosts {
		maps.DeleteFunc(r.logged, func(_ string, at time.Time) bool { return now.Sub(at) >= logInterval })
	}
	if len(r.logged) >= maxHosts {
		host = ""
	}
	if at, ok := r.logged[host]; ok && now.Sub(at) < logInterval {
		return false
	}
	if r.logged == nil {
		r.logged = map[string]time.Time{}
	}
	r.logged[host] = now
	return true
}
