package client

import (
	"context"
	"errors"
	"time"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
)

// sender is one attempt of a call.
type sender func(ctx context.Context, m *member) error

// effect is what is known of an attempt.
type effect int

const (
	answered effect = iota // carried out or refused
	notSent                // it never left this process
	notDone                // the member says that it did not do it
	perhaps                // nobody knows
)

// attempt is the result of sending a call to one member. The zero value means that it was not sent to any.
type attempt struct {
	member *member
	err    error
}

// try makes one attempt.
func (c *Client) try(ctx context.Context, v call, m *member, send sender) attempt {
	bound, cancel := c.bound(ctx, v)
	defer cancel()
	return attempt{m, m.inTurn(earlier(bound), v.turn, send)}
}

// assess judges an attempt and notes it for the outage log. The error of an answer is one of package lease.
func (c *Client) assess(ctx context.Context, v call, a attempt) (effect, error) {
	effect, err := judge(a.err)
	switch {
	case effect == answered:
		c.outage.over()
	case v.only == nil && ctx.Err() == nil: // else the caller did not wait for it
		c.outage.failed(c.members, a.member, effect, err)
	}
	return effect, err
}

// bound limits an attempt. A member that is frozen or cut off says nothing, so some of the caller's time is
// left for another one.
func (c *Client) bound(ctx context.Context, v call) (context.Context, context.CancelFunc) {
	if v.waits {
		return ctx, func() {}
	}
	if v.limit > 0 {
		return context.WithTimeout(ctx, v.limit)
	}
	limit := c.patient
	if at, ok := ctx.Deadline(); ok && c.members.count() > 1 && !v.once && v.only == nil {
		limit = min(limit, time.Until(at)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// judge says what err tells of an attempt.
func judge(err error) (effect, error) {
	if err == nil {
		return answered, nil
	}
	told := wire.Err(rpc.Detail(err)) // nil where no member said anything
	var full *lease.FullError
	var denied *lease.DeniedError
	switch {
	case rpc.NotSent(err):
		return notSent, err
	case errors.As(told, &full), errors.As(told, &denied): // so it is at every member
		return answered, told
	case told == nil, errors.Is(told, lease.ErrUnknownOutcome):
		return perhaps, err
	case errors.Is(told, lease.ErrUnavailable), errors.Is(told, lease.ErrClosed):
		return notDone, err
	}
	return answered, told
}

// early is a context that announces an earlier deadline than it has. Members
// answer by the deadline that they are told. If that were the moment at which
// the client stops listening, every call that they could not carry out in time
// would have an unknown outcome (G6), and a waiter might be granted the name
// just then.
type early struct {
	context.Context
	at time.Time
}

const mostEarly = 100 * time.Millisecond

func earlier(ctx context.Context) context.Context {
	at, ok := ctx.Deadline()
	if !ok {
		return ctx
	}
	return early{ctx, at.Add(-earlyBy(time.Until(at)))}
}

// earlyBy returns how much earlier the announced deadline is, if the real one is left away.
func earlyBy(left time.Duration) time.Duration { return min(left/8, mostEarly) }

// Deadline implements context.Context.
func (e early) Deadline() (time.Time, bool) { return e.at, true }
