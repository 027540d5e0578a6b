package granter

import "github.com/raftlease/raftlease/internal/state"

// inheritAtOnce is how many leases get their slots without a pause for requests.
const inheritAtOnce = 256

// TakeOver gives every lease in m a fresh full ttl from now (rule 2) and starts
// to serve. m must contain the Epoch entry of the term, and Applied must be
// called for every entry after it. The caller sees to it that no entry is applied
// during TakeOver.
//
// Why fresh and full: what the leader before promised, it promised before this
// one was elected, and for no longer than the recorded ttl.
//
// A million slots take a second to make, so they are made while the granter serves: in the order of
// the names, and out of turn when a name is asked for. Either way a slot is what it would have been
// now, because nothing changes a grant without finding its slot first. A grant without a slot cannot
// expire yet, which breaks no promise.
func (g *Granter) TakeOver(m *state.Machine) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return
	}
	g.machine, g.inherited, g.began = m, m.Snapshot(), g.cfg.Clock()
	if g.inheritSome() {
		g.wg.Go(g.inheritRest)
	}
	g.wg.Go(g.expire)
	g.serving.Store(true)
}

func (g *Granter) inheritRest() {
	for more := true; more && !g.Over(); {
		g.mu.Lock()
		more = g.inheritSome()
		g.mu.Unlock()
	}
}

// inheritSome makes the next slots, and reports whether more are to come. g.mu is held.
func (g *Granter) inheritSome() (more bool) {
	n := 0
	for l := range g.inherited.After("", g.passed) {
		g.passed = l.Name
		if s := g.slots[l.Name]; s != nil {
			g.tidy(s)
		} else if l.Token != 0 { // else it only keeps data
			g.inherit(l)
		}
		if n++; n == inheritAtOnce {
			return true
		}
	}
	g.inherited = nil
	return false
}

// inherit makes the slot of a grant that was live at the take-over. g.mu is held.
func (g *Granter) inherit(l state.Lease) *slot {
	s := g.newSlot(l.Name)
	s.follow(l, g.began, l.TTL)
	if l.TTL <= mostlyRenewed {
		s.heard(l.TTL)
	}
	g.schedule(s, s.deadline)
	return s
}

// ahead returns the grant that name had at the take-over, if inheritSome has still to come to it.
// g.mu is held.
func (g *Granter) ahead(name string) (state.Lease, bool) {
	if g.inherited == nil || name <= g.passed {
		return state.Lease{}, false
	}
	l, _ := g.inherited.Get(name)
	return l, l.Token != 0
}

// find returns the slot of name; nil when it has none, and so neither a grant nor a queue. g.mu is held.
func (g *Granter) find(name string) *slot {
	if s := g.slots[name]; s != nil {
		return s
	}
	if l, ok := g.ahead(name); ok {
		return g.inherit(l)
	}
	return nil
}
