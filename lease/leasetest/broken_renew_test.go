package leasetest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// alterRenewal changes the result of Renew.
func alterRenewal(change func(g lease.Grant, ttl time.Duration, got lease.Grant, err error) (lease.Grant, error)) func(s *memstore.Store) hooks {
	return func(s *memstore.Store) hooks {
		return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
			got, err := s.Renew(ctx, g, ttl)
			return change(g, ttl, got, err)
		}}
	}
}

// alterLostError changes the error of a refused renewal.
func alterLostError(change func(l *lease.LostError) error) func(s *memstore.Store) hooks {
	return alterRenewal(func(_ lease.Grant, _ time.Duration, got lease.Grant, err error) (lease.Grant, error) {
		if l, ok := errors.AsType[*lease.LostError](err); ok {
			err = change(l)
		}
		return got, err
	})
}

// reviveLost renews grants that were lost for the given reason.
func reviveLost(reason lease.Reason) func(s *memstore.Store) hooks {
	return alterRenewal(func(g lease.Grant, ttl time.Duration, got lease.Grant, err error) (lease.Grant, error) {
		var l *lease.LostError
		if errors.As(err, &l) && l.Reason == reason {
			return forgeGrant(g.Name, g.Owner, g.Token, ttl), nil
		}
		return got, err
	})
}

// asLiveGrant returns g with the owner and token of the lease's live grant, if same returns true for the lease's
// record. Otherwise it returns g unchanged.
func asLiveGrant(s *memstore.Store, g lease.Grant, same func(r lease.Record) bool) lease.Grant {
	if r, err := s.Get(bg, g.Name); err == nil && r.Held() && same(r) {
		g.Owner, g.Token = r.Owner, r.Token
	}
	return g
}

// renewForWrongCaller lets a caller renew a live grant that is not its own, whenever same returns true.
func renewForWrongCaller(same func(r lease.Record, g lease.Grant) bool) func(s *memstore.Store) hooks {
	return func(s *memstore.Store) hooks {
		return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
			got, err := s.Renew(ctx, asLiveGrant(s, g, func(r lease.Record) bool { return same(r, g) }), ttl)
			if err == nil {
				got = forgeGrant(g.Name, g.Owner, g.Token, ttl)
			}
			return got, err
		}}
	}
}

// ignoreRenewals acknowledges renewals without executing them.
func ignoreRenewals(s *memstore.Store) hooks {
	return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
		if r, err := s.Get(ctx, g.Name); err != nil || r.Token != g.Token {
			return s.Renew(ctx, g, ttl)
		}
		return forgeGrant(g.Name, g.Owner, g.Token, ttl), nil
	}}
}

var renewMutants = []mutant{
	{"renews nothing", "G3 renewing extends the promise", ignoreRenewals},
	{"renews nothing for a busy holder", "G3 a renewed lease outlives its first ttl", ignoreRenewals},
	{"shortens with a shorter renewal", "G3 renewing with a shorter ttl shortens no promise", reportLatestRequestedExpiry},
	{"renews a lease that another owner holds", "G6 renewing after a take-over is lost", reviveLost(lease.ReasonTaken)},
	{"renews a released grant", "G6 renewing after release is lost", reviveLost(lease.ReasonReleased)},
	{"renews an expired grant", "G6 renewing after expiry is lost though nobody took the name", reviveLost(lease.ReasonExpired)},
	{"renews a grant that never existed", "G6 renewing a name that never was held is lost", reviveLost(lease.ReasonGone)},
	{"renews for another owner", "G6 renewing by another owner is lost", renewForWrongCaller(func(r lease.Record, g lease.Grant) bool { return r.Token == g.Token })},
	{"renews with any token", "G6 renewing with an old token is lost", renewForWrongCaller(func(r lease.Record, g lease.Grant) bool { return r.Owner == g.Owner })},
	{"renews with any token that is larger", "G6 renewing with an old token is lost", renewForWrongCaller(func(r lease.Record, g lease.Grant) bool { return r.Owner == g.Owner && r.Token < g.Token })},
	{"returns a bare ErrLost", "G6 renewing after a take-over is lost", alterLostError(func(*lease.LostError) error { return lease.ErrLost })},
	{"reports a loss without a token", "G6 renewing after a take-over is lost", alterLostError(func(l *lease.LostError) error {
		l.Token = 0
		return l
	})},
	{"reports a loss without a reason", "G6 renewing after release is lost", alterLostError(func(l *lease.LostError) error {
		l.Reason = ""
		return l
	})},
	{"reports the wrong new owner", "G6 renewing after a take-over is lost", alterLostError(func(l *lease.LostError) error {
		l.NewOwner = "z"
		return l
	})},
	{"invents a new owner", "G6 renewing after release is lost", alterLostError(func(l *lease.LostError) error {
		l.NewOwner = "z"
		return l
	})},
	{"returns ErrHeld for a lost grant", "G6 renewing after a take-over is lost", alterLostError(func(l *lease.LostError) error {
		return &lease.HeldError{Name: l.Name, Owner: l.NewOwner, Token: l.NewToken, Remaining: time.Second}
	})},
	{"frees the name of a refused renewal", "G6 renewing after a take-over is lost", func(s *memstore.Store) hooks {
		return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
			got, err := s.Renew(ctx, g, ttl)
			if errors.Is(err, lease.ErrLost) {
				s.Break(ctx, g.Name)
			}
			return got, err
		}}
	}},
	{"takes the name again for a lost grant", "G6 renewing after release is lost", func(s *memstore.Store) hooks {
		return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
			got, err := s.Renew(ctx, g, ttl)
			if errors.Is(err, lease.ErrLost) {
				s.Acquire(ctx, g.Name, g.Owner, ttl)
			}
			return got, err
		}}
	}},
	{"changes the token in a renewal", "G3 renewing extends the promise", alterRenewal(func(_ lease.Grant, _ time.Duration, got lease.Grant, err error) (lease.Grant, error) {
		if err == nil {
			got.Token++
		}
		return got, err
	})},
	{"rejects a Grant literal", "G6 a grant known by name, owner and token alone can be renewed and released", func(s *memstore.Store) hooks {
		return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
			if g.Check() != nil {
				return lease.Grant{}, &lease.LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: lease.ReasonGone}
			}
			return s.Renew(ctx, g, ttl)
		}}
	}},
	{"renews each grant once", "G6 renewing twice does what once does", func(s *memstore.Store) hooks {
		var seen sync.Map
		return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
			if _, again := seen.LoadOrStore(g.Token, true); again {
				return lease.Grant{}, &lease.LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: lease.ReasonGone}
			}
			return s.Renew(ctx, g, ttl)
		}}
	}},
}

// releaseForWrongCaller lets a caller release a live grant that is not its own, whenever same returns true.
func releaseForWrongCaller(same func(r lease.Record, g lease.Grant) bool) func(s *memstore.Store) hooks {
	return func(s *memstore.Store) hooks {
		return hooks{release: func(ctx context.Context, g lease.Grant) error {
			return s.Release(ctx, asLiveGrant(s, g, func(r lease.Record) bool { return same(r, g) }))
		}}
	}
}

func anyCaller(lease.Record, lease.Grant) bool { return true }

var releaseMutants = []mutant{
	{"releases nothing", "a release frees the name at once", func(*memstore.Store) hooks {
		return hooks{release: func(context.Context, lease.Grant) error { return nil }}
	}},
	{"releases later", "a release frees the name at once", func(s *memstore.Store) hooks {
		return hooks{release: func(_ context.Context, g lease.Grant) error {
			time.AfterFunc(time.Millisecond, func() { s.Release(bg, g) })
			return nil
		}}
	}},
	{"releases for another owner", "G1 a release by another owner changes nothing", releaseForWrongCaller(func(r lease.Record, g lease.Grant) bool { return r.Token == g.Token })},
	{"releases with any token", "G1 a release with an old token changes nothing", releaseForWrongCaller(func(r lease.Record, g lease.Grant) bool { return r.Owner == g.Owner })},
	{"releases by name", "G6 releasing twice frees no later grant", releaseForWrongCaller(anyCaller)},
	{"rejects the release of a free lease", "G6 a release of what is not held is no error", func(s *memstore.Store) hooks {
		return hooks{release: func(ctx context.Context, g lease.Grant) error {
			if r, err := s.Get(ctx, g.Name); err != nil || r.Token != g.Token {
				return &lease.LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: lease.ReasonGone}
			}
			return s.Release(ctx, g)
		}}
	}},
	{"leaves an orphaned grant when an acquire is canceled", "G6 the calls of one holder may be repeated in turn", orphanOnCancel},
}

// orphanOnCancel grants the lease to an unknown owner when an acquire is canceled.
func orphanOnCancel(s *memstore.Store) hooks {
	return hooks{acquire: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
		if ctx.Err() != nil {
			s.Acquire(bg, name, "ghost", ttl)
		}
		return s.Acquire(ctx, name, owner, ttl)
	}}
}
