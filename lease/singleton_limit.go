package lease

import (
	"context"
	"fmt"
	"time"
)

// limitedStore is the store of one singleton call. Its methods return when limit ends, even if the store ignores its
// context, as a custom one may.
type limitedStore struct {
	ReadableStore
	limit context.Context
}

func (s limitedStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (Grant, error) {
	return callUntil(ctx, s.limit, name, func(ctx context.Context) (Grant, error) { return s.ReadableStore.Acquire(ctx, name, owner, ttl) })
}

func (s limitedStore) Renew(ctx context.Context, g Grant, ttl time.Duration) (Grant, error) {
	return callUntil(ctx, s.limit, g.Name, func(ctx context.Context) (Grant, error) { return s.ReadableStore.Renew(ctx, g, ttl) })
}

func (s limitedStore) Release(ctx context.Context, g Grant) error {
	_, err := callUntil(ctx, s.limit, g.Name, func(ctx context.Context) (any, error) { return nil, s.ReadableStore.Release(ctx, g) })
	return err
}

func (s limitedStore) Get(ctx context.Context, name string) (Record, error) {
	return callUntil(ctx, s.limit, name, func(ctx context.Context) (Record, error) { return s.ReadableStore.Get(ctx, name) })
}

// callUntil returns the result of call, or ErrUnknownOutcome if limit ends first. It then cancels the call, but does not
// wait for its goroutine, which ends when the store returns. A panic of call continues in the caller.
func callUntil[T any](ctx, limit context.Context, name string, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var result, none T
	var err error
	done := make(chan any, 1)
	go func() {
		defer func() { done <- recover() }()
		result, err = call(ctx)
	}()
	select {
	case panicked := <-done:
		if panicked != nil {
			panic(panicked)
		}
		return result, err
	case <-limit.Done():
		return none, fmt.Errorf("wait for the store of lease %q: %w: %w", name, ErrUnknownOutcome, context.DeadlineExceeded)
	}
}
