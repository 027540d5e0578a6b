// Package renewal lets package lease renew the jobs of a node or client without a goroutine, a stack and
// a context for each renewal, which together cost more than the renewal itself.
//
// A store type registers a [Starter], and package lease looks it up. The lookup is by exact type and not
// by a method, because a wrapper that embeds a store inherits its methods: jobs would then bypass the
// wrapper's Renew.
//
// The type parameter G is always lease.Grant, which this package cannot import.
package renewal

import (
	"reflect"
	"sync"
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

// starters maps the reflect.Type of a store to a func(any) Starter[G].
var starters sync.Map

// Register makes [For] call starter for every store of the concrete type S.
func Register[S, G any](starter func(store S) Starter[G]) {
	starters.Store(reflect.TypeFor[S](), func(store any) Starter[G] { return starter(store.(S)) })
}

// For returns the Starter of store, or false if its type has not registered one.
func For[G any](store any) (Starter[G], bool) {
	starter, ok := starters.Load(reflect.TypeOf(store))
	if !ok {
		return Starter[G]{}, false
	}
	return starter.(func(any) Starter[G])(store), true
}

// Request holds the arguments of a renewal, for packages that do not import package lease.
type Request struct {
	Name  string
	Owner string
	Token uint64
	TTL   time.Duration
}
