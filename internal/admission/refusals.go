package admission

import (
	"maps"
	"net"
	"sync"
	"time"
)

const (
	sayAgain  = time.Minute
	addresses = 1000 // that are remembered
)

// Refusals say who has been complained about lately, so that a flood does not become one
// of the log. The zero value is ready. Safe for concurrent use.
type Refusals struct {
	mu   sync.Mutex
	said map[string]time.Time
}

// News reports whether a refusal of this remote address is to be logged: once a minute for each
// host, and for all hosts together when there are too many.
func (r *Refusals) News(addr net.Addr) bool {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		host = addr.String()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if len(r.said) >= addresses {
		maps.DeleteFunc(r.said, func(_ string, at time.Time) bool { return now.Sub(at) >= sayAgain })
	}
	if len(r.said) >= addresses {
		host = ""
	}
	if at, ok := r.said[host]; ok && now.Sub(at) < sayAgain {
		return false
	}
	if r.said == nil {
		r.said = map[string]time.Time{}
	}
	r.said[host] = now
	return true
}
