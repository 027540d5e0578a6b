package lease

import "context"

// The context of Run derives from the caller's, and so ends with any lease around it. That of Lock must outlive the caller's.
// It therefore follows the tenures around it directly, and only their loss: an outer context can also end for a shutdown or a
// timeout, which says nothing about a successor, and its lease can still be lost afterwards.

// holdKey finds the innermost hold in any context that derives from its jobCtx.
type holdKey struct{}

// enclosingHold returns the hold whose work ctx belongs to, or nil. A context that cannot end, or that has outlived that of the
// hold, was detached on purpose, as for a cleanup.
func enclosingHold(ctx context.Context) *hold {
	outer, _ := ctx.Value(holdKey{}).(*hold)
	if outer == nil || ctx.Done() == nil {
		return nil
	}
	if outer.jobCtx.Err() != nil && ctx.Err() == nil {
		return nil
	}
	return outer
}

// followOuterLeases cancels the context of h when a lease around it is lost, until stop is called.
func (h *hold) followOuterLeases() (stop func()) {
	for outer := h.outer; outer != nil; outer = outer.outer {
		outer.tenure.addFollower(h.tenure)
	}
	return func() {
		for outer := h.outer; outer != nil; outer = outer.outer {
			outer.tenure.removeFollower(h.tenure)
		}
	}
}

// addFollower makes the loss of t cancel the context of inner, at once if t is already lost.
func (t *tenure) addFollower(inner *tenure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.endCause == nil && t.followers == nil:
		t.followers = map[*tenure]bool{inner: true}
	case t.endCause == nil:
		t.followers[inner] = true
	case !t.jobReturned:
		inner.cancel(t.endCause)
	}
}

func (t *tenure) removeFollower(inner *tenure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.followers, inner)
}
