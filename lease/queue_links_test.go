package lease_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// link is one process's view of a shared store that must be polled. A request takes oneWay in each direction, ends with
// its context, and gets no response once cut is set.
type link struct {
	lease.CommonStore
	oneWay   time.Duration
	cut      atomic.Bool
	requests atomic.Int64
}

func (l *link) travel(ctx context.Context) error {
	if l.cut.Load() {
		<-ctx.Done()
	}
	if !wait.Sleep(ctx, l.oneWay) {
		return fmt.Errorf("%w: %w", lease.ErrUnknownOutcome, ctx.Err())
	}
	return nil
}

func overLink[T any](ctx context.Context, l *link, call func() (T, error)) (none T, err error) {
	l.requests.Add(1)
	if err := l.travel(ctx); err != nil {
		return none, err
	}
	result, err := call()
	if err := l.travel(ctx); err != nil {
		return none, err
	}
	return result, err
}

func (l *link) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return overLink(ctx, l, func() (lease.Grant, error) { return l.CommonStore.Acquire(ctx, name, owner, ttl) })
}

func (l *link) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	return overLink(ctx, l, func() ([]lease.Grant, error) { return l.CommonStore.AcquireAll(ctx, names, owner, ttl) })
}

func (l *link) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	return overLink(ctx, l, func() ([]lease.Record, error) { return l.CommonStore.List(ctx, prefix) })
}

func (l *link) Release(ctx context.Context, g lease.Grant) error {
	_, err := overLink(ctx, l, func() (any, error) { return nil, l.CommonStore.Release(ctx, g) })
	return err
}

// watchedLink also has watches, as a node has.
type watchedLink struct{ *link }

func (l watchedLink) Watch(ctx context.Context, prefix string, after uint64, f func(lease.Event) error) error {
	return l.CommonStore.(lease.Watcher).Watch(ctx, prefix, after, f)
}

// tableLink signals the releases of its own process, as the SQL store does.
type tableLink struct {
	*link
	mu    sync.Mutex
	hints map[string][]chan struct{}
}

func (l *tableLink) Released(name string) (<-chan struct{}, func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	hint := make(chan struct{}, 1)
	hint <- struct{}{}
	l.hints[name] = append(l.hints[name], hint)
	return hint, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.hints[name] = slices.DeleteFunc(l.hints[name], func(other chan struct{}) bool { return other == hint })
	}
}

func (l *tableLink) Release(ctx context.Context, g lease.Grant) error {
	err := l.link.Release(ctx, g)
	l.mu.Lock()
	defer l.mu.Unlock()
	if hints := l.hints[g.Name]; len(hints) > 0 {
		wait.Wake(hints[0])
	}
	return err
}

// replicaMaker returns a new replica's store, and its link.
type replicaMaker func(oneWay time.Duration) (lease.Store, *link)

// onLinks runs test in virtual time for each kind of link: "polled", "table" or "watched".
func onLinks(t *testing.T, name string, kinds []string, test func(t *testing.T, replica replicaMaker)) {
	for _, kind := range kinds {
		t.Run(name+","+kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				shared := memstore.New()
				defer shared.Close()
				test(t, func(oneWay time.Duration) (lease.Store, *link) {
					l := &link{CommonStore: shared, oneWay: oneWay}
					return map[string]lease.Store{
						"polled": l, "watched": watchedLink{l}, "table": &tableLink{link: l, hints: map[string][]chan struct{}{}},
					}[kind], l
				})
				time.Sleep(time.Minute) // releases in the background end
			})
		})
	}
}

var (
	polledAndWatched = []string{"polled", "watched"}
	tableAndWatched  = []string{"table", "watched"}
)

func importPermits(slots int) lease.Job { return lease.Job{Name: "import", Slots: slots} }

// workLasting returns work that takes d, and fails if its context ends first.
func workLasting(d time.Duration) func(context.Context, lease.Grant) error {
	return func(ctx context.Context, _ lease.Grant) error {
		wait.Sleep(ctx, d)
		return ctx.Err()
	}
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
}
