// Package unanswered remembers the acquires that have succeeded after an attempt that got no response. A paused member
// can still execute that attempt after the release, which would lock the name for a caller that is gone. Such a call is
// therefore abandoned once all its grants are released; internal/leases/granter/abandon.go has the argument.
//
// A late attempt never creates a second holder. If its call is not abandoned, however, its unused grant blocks the
// lease for one TTL. These are the usual reasons:
//
//   - The caller uses the Python or TypeScript client, or HTTP without abandoning the call, and the late attempt
//     follows a call that has succeeded.
//   - A Go client got the grant, but does not release it, and so never abandons the call. The grant may expire instead,
//     or another process may release it, as with "raftlease acquire" and "raftlease release".
//   - The leader is unreachable, or changes before the late attempt arrives, or the request to abandon the call is
//     lost. A canceled acquire can therefore have an unknown outcome.
//
// With lease.AcquireAny or Job.Slots, a late attempt can take a second lease of the set for an owner that has already
// got one. That lease also stays taken for one TTL.
package unanswered

import (
	"sync"

	"github.com/raftlease/raftlease/internal/base/leasename"
)

// grantsKept is the number of the latest grants that Calls remembers at least. It remembers at most twice as many. The
// limit is needed because a grant may expire, or be released by another process. A forgotten call is not abandoned.
const grantsKept = 4096

// Call is an acquire of one or more names, or of a permit. Its strings must not change.
type Call struct {
	ID    uint64
	Owner string
	leasename.Group
}

// grant includes the owner, because a release with the wrong owner succeeds and ends nothing.
type grant struct {
	name, owner string
	token       uint64
}

type heldCall struct {
	Call
	unreleased int
}

// Calls is a bounded set of calls whose grants are not all released. The zero value is empty. It is safe for concurrent use.
type Calls struct {
	mu           sync.Mutex
	newer, older map[grant][]*heldCall // several calls of one owner can return the same grant
	added        int                   // grants added to newer
}

// Add remembers that call has returned these tokens, by the name of the lease.
func (c *Calls) Add(call Call, tokens map[string]uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := &heldCall{call, len(tokens)}
	for name, token := range tokens {
		if c.newer == nil || c.added == grantsKept {
			c.newer, c.older, c.added = map[grant][]*heldCall{}, c.newer, 0
		}
		g := grant{name, call.Owner, token}
		c.newer[g] = append(c.newer[g], held)
		c.added++
	}
}

// NoteRelease records that the leader has confirmed the release of a grant. It removes and returns the calls that have no
// grant left, which may now be abandoned.
func (c *Calls) NoteRelease(name, owner string, token uint64) (ended []Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	g := grant{name, owner, token}
	for _, calls := range []map[grant][]*heldCall{c.older, c.newer} {
		for _, held := range calls[g] {
			held.unreleased--
			if held.unreleased == 0 {
				ended = append(ended, held.Call)
			}
		}
		delete(calls, g)
	}
	return ended
}
