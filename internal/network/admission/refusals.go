package admission

import (
	"maps"
	"net"
	"sync"
	"time"
)

const (
	logInterval     = time.Minute
	maxTrackedHosts = 1000
)

// Refusals rate-limits log messages about peers. The zero value is ready and safe for concurrent use.
type Refusals struct {
	mu                sync.Mutex
	lastLogTimeByHost map[string]time.Time
}

// ShouldLog reports whether to log a message about addr. It allows one message per minute for each host. Once
// maxTrackedHosts hosts are tracked, all further messages share one allowance.
func (r *Refusals) ShouldLog(addr net.Addr) bool {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		host = addr.String()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if len(r.lastLogTimeByHost) >= maxTrackedHosts {
		maps.DeleteFunc(r.lastLogTimeByHost, func(_ string, at time.Time) bool { return now.Sub(at) >= logInterval })
	}
	if len(r.lastLogTimeByHost) >= maxTrackedHosts {
		host = ""
	}
	if at, ok := r.lastLogTimeByHost[host]; ok && now.Sub(at) < logInterval {
		return false
	}
	if r.lastLogTimeByHost == nil {
		r.lastLogTimeByHost = map[string]time.Time{}
	}
	r.lastLogTimeByHost[host] = now
	return true
}
