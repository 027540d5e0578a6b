package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/secure"
)

// call says how a call is tried.
type call struct {
	what  string  // is being done, for errors
	name  string  // of the lease to which that is done; may be empty
	reads bool    // it changes nothing, so no attempt can have had an effect
	waits bool    // a member may take any time to answer
	turn  turn    // with which others it takes turns
	once  bool    // it is not repeated when it may have been carried out
	only  *member // ask this one and only once; nil for any
	// acquires says that it would be tried for ever, and to no end when the cluster is gone.
	acquires bool
	// leaves says that an attempt that was carried out leaves something behind
	// when a later one is refused: then the refusal is not the whole answer (G6).
	leaves bool

	// A loop of a hedged renewal chooses its own members and attempt limit. Both are zero for other calls.
	pick  func() *member
	limit time.Duration
}

// String says what is being done to what.
func (v call) String() string {
	if v.name == "" {
		return v.what
	}
	return fmt.Sprintf("%s %q", v.what, v.name)
}

// call tries v at one member after the other until one gives an answer or ctx
// ends. The error is a refusal, or says which of not done and perhaps done it is,
// with what went wrong last.
func (c *Client) call(ctx context.Context, v call, send sender) error {
	ctx, end, err := c.begin(ctx, v)
	if err != nil {
		return err
	}
	defer end()
	return c.repeat(ctx, v, send, attempt{})
}

// repeat is call for a call that has begun. If its first attempt was already made, last is the result.
func (c *Client) repeat(ctx context.Context, v call, send sender, last attempt) error {
	var (
		unknown bool
		inRow   int // attempts since the last pause
		deny    denials
		wait    backoff
	)
	for ; ; last = (attempt{}) {
		if last.member == nil {
			last = c.try(ctx, v, c.pick(v), send)
		}
		m := last.member
		effect, err := c.assess(ctx, v, last)
		if v.waits && errors.Is(err, lease.ErrHeld) {
			effect = perhaps // the member's time was up; a grant may have been on its way into the log (G6)
		}
		switch effect {
		case answered:
			if unknown && err != nil && (v.leaves || errors.Is(err, lease.ErrUnavailable)) {
				return v.ended(ctx, true, fmt.Errorf("an earlier attempt may have taken effect, and the last one was refused: %v", err))
			}
			return refusal(v, err)
		case perhaps:
			unknown = unknown || !v.reads
		}
		c.moveOn(ctx, v, m)
		if final := deny.note(ctx, c, v, m, err); final != nil && !unknown {
			return final
		}
		if v.acquires && c.outage.replaced() {
			return fmt.Errorf("%s: %w: this client's cluster no longer exists; open a new client: %v", v, lease.ErrClosed, err)
		}
		err = fmt.Errorf("member %q: %w", m.addr, err)
		if v.once && unknown || v.only != nil {
			return v.ended(ctx, unknown, err)
		}
		inRow++
		if effect != notSent || inRow >= c.members.count() {
			inRow = 0
			wait.pause(ctx)
		}
		if spent(ctx) {
			return v.ended(ctx, unknown, err)
		}
	}
}

// pick returns the member for the next attempt.
func (c *Client) pick(v call) *member {
	switch {
	case v.only != nil:
		return v.only
	case v.pick != nil:
		return v.pick()
	}
	return c.members.first()
}

// moveOn lets this call and later ones go on at another member than the one that
// did not answer. That a caller went away says nothing of a member.
func (c *Client) moveOn(ctx context.Context, v call, m *member) {
	gone := errors.Is(ctx.Err(), context.Canceled) || ctx.Err() != nil && v.waits
	if v.only == nil && !gone {
		c.members.pass(m)
	}
}

// refusal is the error of an answer. Those that carry data stand for
// themselves.
func refusal(v call, err error) error {
	if err == nil {
		return nil
	}
	var (
		held    *lease.HeldError
		lost    *lease.LostError
		invalid *lease.InvalidError
	)
	if errors.As(err, &held) || errors.As(err, &lost) || errors.As(err, &invalid) {
		return err
	}
	return fmt.Errorf("%s: %w", v, err)
}

// denials are the members that have denied this client, if all did that were asked last.
type denials []*member

// note takes in why m has not answered. It returns the error of the call if there is nobody left to
// ask, because this client belongs to another cluster.
func (d *denials) note(ctx context.Context, c *Client, v call, m *member, err error) error {
	why, denied := errors.AsType[*secure.DeniedError](err)
	switch {
	case !denied:
		*d = nil
		return nil
	case !slices.Contains(*d, m):
		*d = append(*d, m)
	}
	if v.only != nil || c.unknownTo(ctx, *d) {
		return c.strange(v, m, why)
	}
	return nil
}

// unknownTo reports whether this client belongs to another cluster than all members,
// after these have denied it. One that has answered it before is changing its secret.
func (c *Client) unknownTo(ctx context.Context, deny []*member) bool {
	if c.cluster.Known() || !c.members.within(deny) {
		return false
	}
	c.findNames(ctx) // behind a name there may be others
	return c.members.within(deny)
}

// strange is the error of a call that no member takes from this client. To try again
// does not help.
func (c *Client) strange(v call, m *member, why *secure.DeniedError) error {
	var f lease.Faults
	field, want := "Secret", "the cluster's node secret or a secret derived from it"
	if _, ok := c.proof.(*secure.Certificates); ok {
		field, want = "TLS", "a certificate that the nodes trust, and the CA that issued their certificates"
	}
	is, reason := "not accepted", why.Reason
	switch {
	case why.Reason == secure.NotEncrypted:
		is, reason = "set on the client only", "the server does not use TLS, or is not a raftlease node"
		want = "credentials on both the client and the nodes, or on neither"
	case c.proof == nil:
		is, want = "not set", want+" (or TLS, if the nodes use certificates)"
	}
	f.Add(field, secure.Description(fmt.Sprintf("%s (member %q: %s)", is, m.addr, reason)), want)
	return fmt.Errorf("%s: %w", v, f.Err())
}

// ended is the error of a call without an answer. last is told but not wrapped: the
// contexts of attempts are nobody else's business.
func (v call) ended(ctx context.Context, unknown bool, last error) error {
	kind := lease.ErrUnavailable
	if unknown {
		kind = lease.ErrUnknownOutcome
	}
	cause := context.Cause(ctx)
	switch {
	case cause == nil:
		return fmt.Errorf("%s: %w: %v", v, kind, last)
	case errors.Is(cause, lease.ErrClosed) && !unknown:
		return fmt.Errorf("%s: %w (last attempt: %v)", v, cause, last)
	}
	return fmt.Errorf("%s: %w: %w (last attempt: %v)", v, kind, cause, last)
}

// Pauses between attempts.
const (
	firstPause = 10 * time.Millisecond
	lastPause  = 250 * time.Millisecond
	// leastTime is what has to be left of a ctx for one more attempt. One that
	// ctx cuts off has an unknown outcome, so a hopeless one does harm.
	leastTime = 10 * time.Millisecond
)

// spent reports whether ctx has ended, and waits for that if it is about to.
func spent(ctx context.Context) bool {
	if at, ok := ctx.Deadline(); ok && time.Until(at) < leastTime {
		<-ctx.Done()
	}
	return ctx.Err() != nil
}
