package leasetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

type watchFunc = func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error

func hookWatch(watch func(s *memstore.Store) watchFunc) func(s *memstore.Store) hooks {
	return func(s *memstore.Store) hooks { return hooks{watch: watch(s)} }
}

// replaceEvents replaces each event of a watch with the events that change returns.
func replaceEvents(change func(after uint64, v lease.Event) []lease.Event) func(s *memstore.Store) hooks {
	return hookWatch(func(s *memstore.Store) watchFunc {
		return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			return s.Watch(ctx, prefix, after, func(v lease.Event) error {
				for _, v := range change(after, v) {
					if err := fn(v); err != nil {
						return err
					}
				}
				return nil
			})
		}
	})
}

func dropEvents(kind lease.EventKind) func(s *memstore.Store) hooks {
	return replaceEvents(func(_ uint64, v lease.Event) []lease.Event {
		if v.Kind == kind {
			return nil
		}
		return []lease.Event{v}
	})
}

func alterEvents(change func(v *lease.Event)) func(s *memstore.Store) hooks {
	return replaceEvents(func(_ uint64, v lease.Event) []lease.Event {
		change(&v)
		return []lease.Event{v}
	})
}

// reportExpiryEarly reports an expiry while the lease can still be renewed.
func reportExpiryEarly(s *memstore.Store) watchFunc {
	return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
		var mu sync.Mutex
		return s.Watch(ctx, prefix, after, func(v lease.Event) error {
			mu.Lock()
			defer mu.Unlock()
			if v.Kind == lease.EventGranted {
				expired := v
				expired.Kind = lease.EventExpired
				time.AfterFunc(v.Record.TTL/2, func() {
					mu.Lock()
					defer mu.Unlock()
					fn(expired)
				})
			}
			if v.Kind == lease.EventExpired {
				return nil
			}
			return fn(v)
		})
	}
}

// lockDuringCallback calls a watcher's function with the store locked.
func lockDuringCallback(s *memstore.Store) hooks {
	var mu sync.RWMutex
	return hooks{
		acquire: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
			for !mu.TryLock() {
				select {
				case <-ctx.Done():
					return lease.Grant{}, errors.Join(lease.ErrUnavailable, context.Cause(ctx))
				case <-time.After(time.Millisecond):
				}
			}
			defer mu.Unlock()
			return s.Acquire(ctx, name, owner, ttl)
		},
		watch: func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			return s.Watch(ctx, prefix, after, func(v lease.Event) error {
				mu.RLock()
				defer mu.RUnlock()
				return fn(v)
			})
		},
	}
}

const (
	watchChangesCase = "a watch opens with the state and then reports changes in order"
	watchResumesCase = "a watch resumes by index without loss or repetition"
	watchEndsCase    = "a watch ends with its context or with the error of its function"
)

var watchMutants = []mutant{
	{"does not say that the state is complete", watchChangesCase, dropEvents(lease.EventSynced)},
	{"never completes the snapshot for Spread", "G1 each shard is assigned to one replica", dropEvents(lease.EventSynced)},
	{"does not report the state", watchChangesCase, dropEvents(lease.EventState)},
	{"does not report grants", watchChangesCase, dropEvents(lease.EventGranted)},
	{"does not report releases", watchChangesCase, dropEvents(lease.EventReleased)},
	{"does not report expiries", watchChangesCase, dropEvents(lease.EventExpired)},
	{"does not report data", watchChangesCase, dropEvents(lease.EventData)},
	{"takes an expiry for a release", watchChangesCase, alterEvents(func(v *lease.Event) {
		if v.Kind == lease.EventExpired {
			v.Kind = lease.EventReleased
		}
	})},
	{"reports an ending without the grant", watchChangesCase, alterEvents(func(v *lease.Event) {
		if v.Kind == lease.EventReleased {
			v.Record.Owner, v.Record.Token = "", 0
		}
	})},
	{"reports a grant without its ttl", watchChangesCase, alterEvents(func(v *lease.Event) { v.Record.TTL = 0 })},
	{"has one index for all", watchChangesCase, alterEvents(func(v *lease.Event) { v.Index = 1 })},
	{"counts down", watchChangesCase, alterEvents(func(v *lease.Event) { v.Index = 1000 - v.Index })},
	{"reports an expiry early", "the end of a grant is reported only when it is final", hookWatch(reportExpiryEarly)},
	{"repeats the last event at a resume", watchResumesCase, hookWatch(func(s *memstore.Store) watchFunc {
		return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			return s.Watch(ctx, prefix, max(after, 1)-1, fn)
		}
	})},
	{"loses an event at a resume", watchResumesCase, replaceEvents(func(after uint64, v lease.Event) []lease.Event {
		if after != 0 && v.Index == after+1 {
			return nil
		}
		return []lease.Event{v}
	})},
	{"resumes with new events only", watchResumesCase, hookWatch(func(s *memstore.Store) watchFunc {
		return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			opened := after == 0
			return s.Watch(ctx, prefix, 0, func(v lease.Event) error {
				if opened {
					return fn(v)
				}
				opened = v.Kind == lease.EventSynced
				return nil
			})
		}
	})},
	{"has no prefix", "a watch reports its prefix alone", hookWatch(func(s *memstore.Store) watchFunc {
		return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			return s.Watch(ctx, "", after, fn)
		}
	})},
	{"folds the case of the prefix", "a watch reports its prefix alone", hookWatch(func(s *memstore.Store) watchFunc {
		return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			return s.Watch(ctx, "", after, func(v lease.Event) error {
				if v.Kind != lease.EventSynced && !strings.HasPrefix(strings.ToLower(v.Record.Name), strings.ToLower(prefix)) {
					return nil
				}
				return fn(v)
			})
		}
	})},
	{"wraps the error of the function", watchEndsCase, hookWatch(func(s *memstore.Store) watchFunc {
		return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			return fmt.Errorf("watch: %w", s.Watch(ctx, prefix, after, fn))
		}
	})},
	{"ends a watch without an error", watchEndsCase, hookWatch(func(s *memstore.Store) watchFunc {
		return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			if err := s.Watch(ctx, prefix, after, fn); ctx.Err() == nil {
				return err
			}
			return nil
		}
	})},
	{"continues after an error of the function", watchEndsCase, hookWatch(func(s *memstore.Store) watchFunc {
		return func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
			var first error
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			err := s.Watch(ctx, prefix, after, func(v lease.Event) error {
				first = errors.Join(first, fn(v))
				return nil
			})
			return errors.Join(first, err)
		}
	})},
	{"waits for its watchers", "G6 a blocked watcher does not block other calls", lockDuringCallback},
}
