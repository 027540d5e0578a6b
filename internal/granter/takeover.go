package granter

import "github.com/raftlease/raftlease/internal/state"

// inheritBatchSize is how many leases are inherited before g.mu is released for requests.
const inheritBatchSize = 256

// TakeOver gives every grant in m its full TTL from now (rule 2), and starts serving. m must contain the Epoch entry
// of the term, and Applied must be called for every later entry. The caller must ensure that no entry is applied
// during TakeOver.
//
// The full TTL is enough, because the previous leader made its promises before this one was elected, and for no
// longer than the recorded TTL.
//
// Creating a million lease states takes a second, so they are created while the granter already serves: in name
// order, and on demand when a request needs one. The result is the same as if all were created now, because nothing
// changes a grant without looking up its state first. A grant without a state cannot expire yet, which breaks no
// promise.
func (g *Granter) TakeOver(m *state.Machine) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return
	}
	g.machine, g.inherited, g.takeOverTime = m, m.Snapshot(), g.cfg.Clock()
	if g.inheritBatch() {
		g.wg.Go(g.inheritRest)
	}
	g.wg.Go(g.runExpiry)
	g.serving.Store(true)
}

func (g *Granter) inheritRest() {
	for more := true; more && !g.TermOver(); {
		g.mu.Lock()
		more = g.inheritBatch()
		g.mu.Unlock()
	}
}

// inheritBatch creates the next batch of lease states, and reports whether more remain. g.mu is held.
func (g *Granter) inheritBatch() (more bool) {
	n := 0
	for l := range g.inherited.After("", g.inheritedUpTo) {
		g.inheritedUpTo = l.Name
		if s := g.states[l.Name]; s != nil {
			g.removeIfIdle(s)
		} else if l.Token != 0 { // a lease without a token has only data
			g.inherit(l)
		}
		n++
		if n == inheritBatchSize {
			return true
		}
	}
	g.inherited = nil
	return false
}

// inherit creates the state of a grant that was live at the takeover. g.mu is held.
func (g *Granter) inherit(l state.Lease) *leaseState {
	s := g.addState(l.Name)
	s.recordGrant(l, g.takeOverTime, l.TTL)
	if l.TTL <= maxRenewedTTL {
		s.recordRenewal(l.TTL)
	}
	g.schedule(s, s.deadline)
	return s
}

// pendingInheritance returns the grant that name had at the takeover, if inheritBatch has not reached name yet. g.mu
// is held.
func (g *Granter) pendingInheritance(name string) (state.Lease, bool) {
	if g.inherited == nil || name <= g.inheritedUpTo {
		return state.Lease{}, false
	}
	l, _ := g.inherited.Get(name)
	return l, l.Token != 0
}

// findState returns the state of name, which it inherits if necessary. It returns nil if name has neither a grant nor
// waiters. g.mu is held.
func (g *Granter) findState(name string) *leaseState {
	if s := g.states[name]; s != nil {
		return s
	}
	if l, ok := g.pendingInheritance(name); ok {
		return g.inherit(l)
	}
	return nil
}
