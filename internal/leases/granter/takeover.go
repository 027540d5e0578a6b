package granter

import "github.com/raftlease/raftlease/internal/leases/state"

// inheritBatchSize is how many leases are inherited before g.mu is released for requests.
const inheritBatchSize = 256

// TakeOver gives every grant in m its full TTL from now (rule 2), and starts serving. m must contain the Epoch entry
// of the term, and Applied must be called for every later entry. The caller must ensure that no entry is applied
// during TakeOver.
//
// The full TTL is enough: the previous leader last extended each grant before this leader was elected, and for no
// longer than the recorded TTL.
//
// Creating a million lease states takes a second, so the granter creates them while it already serves requests. It
// creates them in name order, and on demand when a request needs one. The result is the same as if all were created
// now, because nothing changes a grant without looking up its state first. A grant cannot expire until it has a state,
// which is safe because a late expiry breaks no guarantee.
func (g *Granter) TakeOver(m *state.Machine) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return
	}
	g.machine, g.takeOverSnapshot, g.takeOverTime = m, m.Snapshot(), g.cfg.Clock()
	if g.inheritBatch() {
		g.wg.Go(g.inheritRemainingGrants)
	}
	g.wg.Go(g.runExpiry)
	g.serving.Store(true)
}

func (g *Granter) inheritRemainingGrants() {
	for more := true; more && !g.TermOver(); {
		g.mu.Lock()
		more = g.inheritBatch()
		g.mu.Unlock()
	}
}

// inheritBatch creates the next batch of lease states, and reports whether more remain. g.mu is held.
func (g *Granter) inheritBatch() (more bool) {
	n := 0
	for l := range g.takeOverSnapshot.After("", g.inheritedUpTo) {
		g.inheritedUpTo = l.Name
		if s := g.leaseStates[l.Name]; s != nil {
			g.removeIfIdle(s)
		} else if l.Token != 0 { // a lease without a token has only data
			g.inherit(l)
		}
		n++
		if n == inheritBatchSize {
			return true
		}
	}
	g.takeOverSnapshot = nil
	return false
}

// inherit creates the state of a grant that was live at the takeover. g.mu is held.
func (g *Granter) inherit(l state.Lease) *leaseState {
	s := g.addState(l.Name)
	s.recordGrant(l, g.takeOverTime, l.TTL)
	if l.TTL <= maxAssumedRenewalTTL {
		s.recordRenewal(l.TTL)
	}
	g.scheduleExpiryCheck(s, s.deadline)
	return s
}

// pendingInheritance returns the grant that name had at the takeover, if inheritBatch has not reached name yet. g.mu
// is held.
func (g *Granter) pendingInheritance(name string) (state.Lease, bool) {
	if g.takeOverSnapshot == nil || name <= g.inheritedUpTo {
		return state.Lease{}, false
	}
	l, _ := g.takeOverSnapshot.Get(name)
	return l, l.Token != 0
}

// findState returns the state of name. If name has a grant from an earlier term but no state yet, findState creates the
// state. It returns nil if name has neither a grant nor waiters. g.mu is held.
func (g *Granter) findState(name string) *leaseState {
	if s := g.leaseStates[name]; s != nil {
		return s
	}
	if l, ok := g.pendingInheritance(name); ok {
		return g.inherit(l)
	}
	return nil
}
