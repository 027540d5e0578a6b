package leasetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// ignoreContext executes calls whose context has ended.
func ignoreContext(s *memstore.Store) hooks {
	return hooks{
		acquire: func(_ context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
			return s.Acquire(bg, name, owner, ttl)
		},
		renew: func(_ context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
			return s.Renew(bg, g, ttl)
		},
		release: func(_ context.Context, g lease.Grant) error { return s.Release(bg, g) },
		get:     func(_ context.Context, name string) (lease.Record, error) { return s.Get(bg, name) },
	}
}

// alterCanceledError replaces the error of an acquire whose context has ended.
func alterCanceledError(errorFor func(ctx context.Context) error) func(s *memstore.Store) hooks {
	return func(s *memstore.Store) hooks {
		return hooks{acquire: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
			if ctx.Err() != nil {
				return lease.Grant{}, errorFor(ctx)
			}
			return s.Acquire(ctx, name, owner, ttl)
		}}
	}
}

var contextMutants = []mutant{
	{"ignores the context in acquire", "G6 an acquire whose context has ended grants nothing", ignoreContext},
	{"ignores the context in release", "G6 a canceled renewal or release leaves the grant live", ignoreContext},
	{"ignores the context in get", "G6 reads and writes report a canceled context", ignoreContext},
	{"grants but reports ErrUnavailable", "G6 an acquire whose context has ended grants nothing", orphanOnCancel},
	{"does not name the cause", "G6 an acquire whose context has ended grants nothing", alterCanceledError(func(context.Context) error { return lease.ErrUnavailable })},
	{"names the cause alone", "G6 an acquire whose context has ended grants nothing", alterCanceledError(context.Cause)},
	{"names the context's error, not its cause", "G6 an acquire whose context has ended grants nothing", alterCanceledError(func(ctx context.Context) error {
		return fmt.Errorf("%w: %w", lease.ErrUnavailable, ctx.Err())
	})},
	{"reports both ErrHeld and ErrUnavailable", "G6 an acquire whose context has ended grants nothing", alterCanceledError(func(ctx context.Context) error {
		return fmt.Errorf("%w: %w: %w", lease.ErrHeld, lease.ErrUnavailable, context.Cause(ctx))
	})},
	{"releases but reports ErrUnavailable", "G6 a canceled renewal or release leaves the grant live", func(s *memstore.Store) hooks {
		return hooks{release: func(ctx context.Context, g lease.Grant) error {
			if ctx.Err() != nil {
				s.Release(bg, g)
			}
			return s.Release(ctx, g)
		}}
	}},
	{"fails after it was closed, but not as closed", "a closed store returns ErrClosed", func(s *memstore.Store) hooks {
		return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
			got, err := s.Renew(ctx, g, ttl)
			if errors.Is(err, lease.ErrClosed) {
				err = lease.ErrUnavailable
			}
			return got, err
		}}
	}},
	{"closes once only", "a closed store returns ErrClosed", func(s *memstore.Store) hooks {
		closed := false
		return hooks{close: func() error {
			if closed {
				return lease.ErrClosed
			}
			closed = true
			return s.Close()
		}}
	}},
}

// alterInvalidError changes the validation errors of every method.
func alterInvalidError(change func(bad *lease.InvalidError) error) func(s *memstore.Store) hooks {
	of := func(err error) error {
		if bad, ok := errors.AsType[*lease.InvalidError](err); ok {
			return change(bad)
		}
		return err
	}
	return func(s *memstore.Store) hooks {
		return hooks{
			acquire: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
				g, err := s.Acquire(ctx, name, owner, ttl)
				return g, of(err)
			},
			wait: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
				g, err := s.AcquireWait(ctx, name, owner, ttl)
				return g, of(err)
			},
			renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
				got, err := s.Renew(ctx, g, ttl)
				return got, of(err)
			},
			release: func(ctx context.Context, g lease.Grant) error { return of(s.Release(ctx, g)) },
			put:     func(ctx context.Context, g lease.Grant, data []byte) error { return of(s.Put(ctx, g, data)) },
			get: func(ctx context.Context, name string) (lease.Record, error) {
				r, err := s.Get(ctx, name)
				return r, of(err)
			},
			watch: func(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
				return of(s.Watch(ctx, prefix, after, fn))
			},
		}
	}
}

var bareErrInvalid = alterInvalidError(func(*lease.InvalidError) error { return lease.ErrInvalid })

// alterArguments makes Acquire silently change its arguments, as a store might do instead of rejecting them.
func alterArguments(change func(name, owner string, ttl time.Duration) (string, string, time.Duration)) func(s *memstore.Store) hooks {
	return func(s *memstore.Store) hooks {
		return hooks{acquire: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
			n, o, d := change(name, owner, ttl)
			g, err := s.Acquire(ctx, n, o, d)
			if err == nil {
				g.Name, g.Owner, g.TTL = name, owner, ttl
			}
			return g, err
		}}
	}
}

const badAcquireCase = "G8 an acquire with bad input names the fields"

var invalidMutants = []mutant{
	{"returns a bare ErrInvalid to acquire", badAcquireCase, bareErrInvalid},
	{"returns a bare ErrInvalid to a waiter", "G8 a waiting acquire with bad input names the fields", bareErrInvalid},
	{"returns a bare ErrInvalid to renew", "G8 a renewal with bad input names the fields", bareErrInvalid},
	{"returns a bare ErrInvalid to release", "G8 a release with bad input names the fields", bareErrInvalid},
	{"returns a bare ErrInvalid to put", "G8 a put with bad input names the fields", bareErrInvalid},
	{"returns a bare ErrInvalid to get", "G8 a read with bad input names the fields", bareErrInvalid},
	{"returns a bare ErrInvalid to watch", "G8 a watch with a bad prefix names the field", bareErrInvalid},
	{"reports only the first invalid field", badAcquireCase, alterInvalidError(func(bad *lease.InvalidError) error {
		bad.Faults = bad.Faults[:1]
		return bad
	})},
	{"does not say what is allowed", badAcquireCase, alterInvalidError(func(bad *lease.InvalidError) error {
		bad.Faults[0].Allowed = ""
		return bad
	})},
	{"is silent about a bad release", "G8 a release with bad input names the fields", alterInvalidError(func(*lease.InvalidError) error { return nil })},
	{"calls bad input not found", "G8 a renewal with bad input names the fields", alterInvalidError(func(*lease.InvalidError) error { return lease.ErrNotFound })},
	{"trims names", badAcquireCase, alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) {
		return strings.TrimSpace(n), o, d
	})},
	{"cuts names", badAcquireCase, alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) {
		return strings.ToValidUTF8(n[:min(len(n), 255)], ""), o, d
	})},
	{"repairs the encoding of owners", badAcquireCase, alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) {
		return n, strings.ToValidUTF8(o, "\ufffd"), d
	})},
	{"drops control characters", badAcquireCase, alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) {
		return strings.ReplaceAll(n, "\x00", ""), o, d
	})},
	{"rounds the ttl", badAcquireCase, alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) {
		return n, o, d.Truncate(time.Millisecond)
	})},
	{"has a default ttl", badAcquireCase, alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) {
		if d == 0 {
			d = time.Minute
		}
		return n, o, d
	})},
	{"caps the ttl", badAcquireCase, alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) {
		return n, o, min(d, 24*time.Hour)
	})},
}

const namesByByteCase = "G8 names are compared byte by byte"

func alterName(change func(string) string) func(s *memstore.Store) hooks {
	return alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) { return change(n), o, d })
}

var nameMutants = []mutant{
	{"folds the case of names", namesByByteCase, alterName(strings.ToLower)},
	{"skips invisible characters in names", namesByByteCase, alterName(strings.NewReplacer("\u200b", "", "\ufeff", "").Replace)},
	{"normalises names", namesByByteCase, alterName(strings.NewReplacer("e\u0301", "\u00e9").Replace)},
	{"squeezes spaces in names", namesByByteCase, alterName(strings.NewReplacer("  ", " ").Replace)},
	{"unescapes names", namesByByteCase, alterName(strings.NewReplacer("%20", " ", "a+b", "a b").Replace)},
	{"unquotes names", namesByByteCase, alterName(strings.NewReplacer("''", "'").Replace)},
	{"cuts long names", namesByByteCase, alterName(func(s string) string { return s[:min(len(s), 254)] })},
	{"cleans paths in names", namesByByteCase, alterName(func(s string) string { return strings.TrimRight(s, "/") })},
	{"folds the case of owners", "G8 owners are compared byte by byte", alterArguments(func(n, o string, d time.Duration) (string, string, time.Duration) {
		return n, strings.ToLower(o), d
	})},
}
