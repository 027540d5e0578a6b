package lease

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// tenure is the time of one job with its lease, from the acquire to the release:
// the latest grant, and why it is over. The renewer, a late answer and the job's
// own Check all look at the tenure; the first that sees its end ends it for all,
// for ever (rule 11).
type tenure struct {
	cancel context.CancelCauseFunc // of the job's context
	ended  func()                  // called when over is set, with mu held
	free   bool                    // Job.Disabled: no lease, no deadline

	mu    sync.Mutex
	grant Grant // of the latest renewal, with the margin
	over  *LostError
	done  bool           // over because the job has returned
	asked *HandoverError // nil unless the job was asked to finish
}

func newTenure(g Grant, cancel context.CancelCauseFunc) *tenure {
	return &tenure{cancel: cancel, ended: func() {}, grant: g}
}

// jobGrant returns the grant for the job, which follows the renewals.
func (t *tenure) jobGrant() Grant {
	g := t.latest()
	g.tenure, g.deadline = t, nil
	return g
}

// update ends t if its deadline has passed, and returns the time left and why t is
// over. t.mu is held.
func (t *tenure) update() (time.Duration, *LostError) {
	if t.over != nil {
		return 0, t.over
	}
	if t.free {
		return t.grant.TTL, nil
	}
	left := t.grant.Remaining()
	if left <= 0 {
		t.end(t.lostError(ReasonExpired), false)
	}
	return left, t.over
}

// end sets why t is over, once. t.mu is held; cancelling a context runs none of its
// callbacks in this goroutine.
func (t *tenure) end(lost *LostError, done bool) {
	if t.over != nil {
		return
	}
	t.over, t.done = lost, done
	t.ended()
	if !done {
		t.cancel(lost)
	}
}

func (t *tenure) lostError(r Reason) *LostError {
	return &LostError{Name: t.grant.Name, Owner: t.grant.Owner, Token: t.grant.Token, Reason: r}
}

func (t *tenure) remaining() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	left, _ := t.update()
	return left
}

func (t *tenure) check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, over := t.update(); over != nil {
		lost := *over
		return &lost
	}
	return nil
}

// snapshot returns the grant as it is now, which no longer follows renewals.
func (t *tenure) snapshot() Grant {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.grant
	switch _, over := t.update(); {
	case t.free:
		g.tenure = t
	case over != nil && over.Reason != ReasonExpired:
		g.deadline = nil
	}
	return g
}

// renewed replaces the grant by the one that a renewal returned, and returns the time left.
// It returns an error instead when t is over, or when the deadline would not move.
func (t *tenure) renewed(g Grant) (time.Duration, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	left, over := t.update()
	longer := g.Remaining()
	switch {
	case over != nil:
		return 0, over
	case g.Name != t.grant.Name || g.Owner != t.grant.Owner || g.Token != t.grant.Token:
		return 0, fmt.Errorf("renew lease %q with token %d: the store returned a different grant (lease %q, owner %q, token %d)",
			t.grant.Name, t.grant.Token, g.Name, g.Owner, g.Token)
	case longer < left:
		return 0, fmt.Errorf("renew lease %q: the response arrived too late to extend the deadline: %w", g.Name, ErrUnknownOutcome)
	}
	t.grant = g
	return longer, nil
}

// refused ends t if err, of a renewal, says that the lease is lost, and returns
// whether it does.
func (t *tenure) refused(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	lost := t.lostError(ReasonGone)
	var answer *LostError
	switch {
	case errors.As(err, &answer):
		lost.Reason, lost.NewOwner, lost.NewToken = answer.Reason, answer.NewOwner, answer.NewToken
	case errors.Is(err, ErrLost):
	case errors.Is(err, ErrClosed):
		lost.Reason = ReasonClosed
	default:
		return false
	}
	t.end(lost, false)
	return true
}

// askFor asks the job to finish because owner is to have the lease next. It returns
// the cause that the job sees, or nil when the job was asked before, when t is over
// and when owner is "".
func (t *tenure) askFor(owner string) *HandoverError {
	t.mu.Lock()
	defer t.mu.Unlock()
	if owner == "" || t.asked != nil || t.over != nil {
		return nil
	}
	t.asked = &HandoverError{Name: t.grant.Name, Owner: t.grant.Owner, Token: t.grant.Token, To: owner}
	t.cancel(t.asked)
	return t.asked
}

// handover returns the cause of askFor, or nil.
func (t *tenure) handover() *HandoverError {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.asked
}

// jobDone ends t because the job has returned, unless it is over already.
func (t *tenure) jobDone() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update()
	t.end(t.lostError(ReasonReleased), true)
}

// lost returns why the job lost the lease while it ran, or nil.
func (t *tenure) lost() *LostError {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.over == nil || t.done {
		return nil
	}
	lost := *t.over
	return &lost
}

// latest returns the grant of the latest renewal, which does not follow others.
func (t *tenure) latest() Grant {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.grant
}
