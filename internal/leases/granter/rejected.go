package granter

import (
	"maps"
	"strings"
	"sync"
	"time"
)

const (
	// rejectionMemory is how long a refusal counts. A job that cannot register tries again within this time.
	rejectionMemory = time.Minute

	maxRejectedNames = 1 << 14
)

// RejectedNames holds the names without data for which a quota has recently refused a call. Nothing else shows those names.
// The zero value is ready to use. It is safe for concurrent use.
type RejectedNames struct {
	mu       sync.Mutex
	names    map[string]time.Time // the latest refusal
	prunedAt time.Time
}

func (t *RejectedNames) add(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.names == nil {
		t.names = map[string]time.Time{}
	}
	if time.Since(t.prunedAt) > rejectionMemory {
		t.prune()
	}
	if _, known := t.names[name]; known || len(t.names) < maxRejectedNames {
		t.names[name] = time.Now()
	}
}

// prune forgets old refusals. The caller holds t.mu.
func (t *RejectedNames) prune() {
	t.prunedAt = time.Now()
	maps.DeleteFunc(t.names, func(_ string, at time.Time) bool { return t.prunedAt.Sub(at) > rejectionMemory })
}

// Count returns how many of the names end in suffix.
func (t *RejectedNames) Count(suffix string) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.prune()
	for name := range t.names {
		if strings.HasSuffix(name, suffix) {
			n++
		}
	}
	return n
}
