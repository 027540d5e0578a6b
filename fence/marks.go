package fence

import (
	"context"
	"strings"
	"sync"
)

// Marks stores the highest fencing token seen for each lease. The safest implementation keeps the
// marks in the protected resource itself, such as a column of its database, so that marks and data
// cannot diverge.
type Marks interface {
	// Raise atomically sets the mark of the lease name to the higher of its current value and
	// token, and returns the result. When it returns without an error, the mark must be stored as
	// durably as the resource's data. It must be idempotent and safe for concurrent use.
	//
	// A [Gate] calls Raise on its caller's goroutine, and sets no time limit. Raise must return when
	// ctx ends: in [Gate.Do], the higher tokens of the lease wait for it. A panic continues in the
	// gate's caller, whose operation does not run, and the gate stays usable.
	Raise(ctx context.Context, name string, token uint64) (mark uint64, err error)
}

// Memory implements [Marks] in memory. The marks are lost when the process exits, so it suits only
// a resource whose state is lost too. It keeps one entry for every lease name it has seen. It is
// safe for concurrent use.
type Memory struct {
	mu    sync.Mutex
	marks map[string]uint64
}

// NewMemory returns an empty Memory.
func NewMemory() *Memory { return &Memory{marks: map[string]uint64{}} }

// Raise implements [Marks]. It never fails.
func (m *Memory) Raise(_ context.Context, name string, token uint64) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if token > m.marks[name] {
		m.marks[strings.Clone(name)] = token // an assignment also replaces an existing key, and the caller may reuse its memory
	}
	return m.marks[name], nil
}
