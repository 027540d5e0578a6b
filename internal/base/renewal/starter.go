// Package renewal lets package lease renew the jobs of a node or client without a goroutine, a stack and
// a context for each renewal, which together cost more than the renewal itself.
//
// A store offers a [Starter] through package fastpath.
//
// The type parameter G is always lease.Grant, which this package cannot import.
package renewal

import (
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
)

// StartFunc has the effect and the results of lease.Store.Renew, and follows the rules of package async.
// The caller expects a result within timeout, which is positive. A store may use that to plan its
// attempts, and need not enforce it: the caller cancels t when it no longer waits.
type StartFunc[G any] func(t *async.Task, g G, ttl, timeout time.Duration, done func(G, error))

// Starter renews the grants of one store.
type Starter[G any] struct {
	Start    StartFunc[G]
	Schedule *Schedule // shared by the jobs of the store
}

// Request holds the arguments of a renewal, for packages that do not import package lease.
type Request struct {
	Name  string
	Owner string
	Token uint64
	TTL   time.Duration
}
