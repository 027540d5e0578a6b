package state

import (
	"cmp"
	"fmt"
	"slices"
)

// apply carries out one command that was decided in the term decided and stands
// in a log entry of the term term. m.mu is held.
//
// The two differ when a leader is deposed and elected again between deciding a
// command and appending it. Another leader may have renewed grants in between,
// which an Expire would end (rule 13). So every command is void, and the callers
// repeat their requests.
func (m *Machine) apply(index, term, decided uint64, c Command) Result {
	if decided != term && c.Kind != KindEpoch {
		return Result{Code: Stale}
	}
	if f := c.faults(); f != nil {
		return Result{Code: Rejected, Faults: f}
	}
	switch c.Kind {
	case KindAcquire:
		return m.acquire(index, c)
	case KindRenew:
		return m.renew(index, c)
	case KindRelease:
		return m.release(index, c)
	case KindExpire:
		return m.expire(index, c)
	case KindPut:
		return m.put(c)
	case KindBreak:
		return m.breakLease(index, c)
	case KindShorten:
		return m.shorten(c)
	case KindTogether:
		return Result{Code: OK} // ApplyEntry does what it says
	}
	m.next = max(m.next, min(c.MinNextToken(), maxToken)) // KindEpoch
	return Result{Code: OK, Term: term}
}

// together carries out cmds if none of them is refused. Else the state stays as it was,
// and the first refusal is the outcome of each.
func (m *Machine) together(index, term, decided uint64, cmds []Command) []Result {
	before, results := m.view(), make([]Result, len(cmds))
	for i, c := range cmds {
		results[i] = m.apply(index, term, decided, c)
		if results[i].Code != OK {
			m.contents = before
			return slices.Repeat(results[i:i+1], len(cmds))
		}
	}
	return results
}

// faults are the limits that c breaks. The names of an Expire are not checked: one
// that breaks the limits names no grant.
func (c Command) faults() (f Faults) {
	switch c.Kind {
	case KindAcquire, KindRenew, KindRelease:
		f.identifier("name", c.Name)
		f.identifier("owner", c.Owner)
	case KindPut, KindBreak, KindShorten:
		f.identifier("name", c.Name)
	case KindExpire, KindEpoch, KindTogether:
	default:
		f.add("kind", fmt.Sprint(c.Kind), fmt.Sprintf("%d to %d", KindAcquire, kindEnd-1))
	}
	if c.Kind == KindRenew || c.Kind == KindRelease || c.Kind == KindPut {
		f.token(c.Token)
	}
	if c.Kind == KindAcquire || c.Kind == KindRenew || c.Kind == KindShorten {
		f.ttl(c.TTL)
	}
	if c.Kind == KindPut {
		f.data(c.Data)
	}
	return f
}

// acquire grants a free name with the next token. To the owner that has the
// name already it records a refresh: same token, and the larger ttl, because the
// recorded ttl has to cover the longest promise that may be outstanding (G3). To
// anybody else it is Held. When the tokens are used up a free name is Rejected
// (G2); a held one can still be refreshed.
func (m *Machine) acquire(index uint64, c Command) Result {
	old := m.get(c.Name)
	if !old.held() && m.next > maxToken {
		var f Faults
		f.add("next token", "exhausted", "at most 2^53-1: no new lease can be granted, but held leases can be renewed")
		return Result{Code: Rejected, Faults: f}
	}
	switch {
	case old.held() && old.Owner != c.Owner:
		return Result{Code: Held, Lease: *old}
	case old.held():
		l := *old
		l.TTL, l.Revision = max(l.TTL, c.TTL), index
		return m.replace(&l)
	}
	l := Lease{Name: c.Name, Owner: c.Owner, Token: m.next, TTL: c.TTL, Revision: index}
	if old != nil {
		l.Data, l.DataToken = old.Data, old.DataToken
	}
	m.next++
	m.live++
	r := m.replace(&l)
	r.New = true
	return r
}

// renew records a refresh of exactly this grant: the larger ttl and a new
// revision, so that an expiry decided before it does not fire.
func (m *Machine) renew(index uint64, c Command) Result {
	old := m.get(c.Name)
	if !old.is(c.Token) || old.Owner != c.Owner {
		return notLive(old)
	}
	l := *old
	l.TTL, l.Revision = max(l.TTL, c.TTL), index
	return m.replace(&l)
}

// release frees exactly this grant; of any other it is NotLive without effect.
func (m *Machine) release(index uint64, c Command) Result {
	old := m.get(c.Name)
	if !old.is(c.Token) || old.Owner != c.Owner {
		return notLive(old)
	}
	return m.end(index, old)
}

// expire frees those of the named grants that were neither ended nor refreshed
// since they were named.
func (m *Machine) expire(index uint64, c Command) Result {
	var ended []Lease
	for _, e := range c.Ends {
		l := m.get(e.Name)
		if l.is(e.Token) && l.Revision == e.Revision {
			ended = append(ended, m.free(index, l))
		}
	}
	slices.SortFunc(ended, func(a, b Lease) int { return cmp.Compare(a.Name, b.Name) })
	return Result{Code: OK, Ended: ended}
}

// put writes the data of the lease, for the live token only (G7). Empty data
// removes it. A refresh it is not: the revision stays. What comes behind a later put
// of the same writer was carried out or given up before that one, and has no effect.
func (m *Machine) put(c Command) Result {
	old := m.get(c.Name)
	if !old.is(c.Token) {
		return notLive(old)
	}
	if c.Order.before(old.Written) {
		return Result{Code: OK, Lease: *old}
	}
	l := *old
	l.Data, l.DataToken, l.Written = nil, 0, c.Order
	if len(c.Data) > 0 {
		l.Data, l.DataToken = c.Data, c.Token
	}
	return m.replace(&l)
}

// breakLease frees the name whoever has it, or this grant of it. It is the operator's verb: the
// holder is not asked, and G3 does not hold for it.
func (m *Machine) breakLease(index uint64, c Command) Result {
	old := m.get(c.Name)
	if !old.held() || c.Token != 0 && !old.is(c.Token) {
		return notLive(old)
	}
	return m.end(index, old)
}

// replace makes l the record of its name.
func (m *Machine) replace(l *Lease) Result {
	m.keep(l)
	return Result{Code: OK, Lease: *l}
}

// end frees the live grant of l as the one effect of a command.
func (m *Machine) end(index uint64, l *Lease) Result {
	ended := m.free(index, l)
	return Result{Code: OK, Lease: ended, Ended: []Lease{ended}}
}

// free ends the live grant of l and returns it. Data stays for the next holder;
// a record without any leaves the state.
func (m *Machine) free(index uint64, l *Lease) Lease {
	m.live--
	if len(l.Data) == 0 {
		m.leases.Delete(l)
	} else {
		m.keep(&Lease{Name: l.Name, Revision: index, Data: l.Data, DataToken: l.DataToken})
	}
	return *l
}

// notLive is the outcome of a command for a grant that is not l's.
func notLive(l *Lease) Result {
	r := Result{Code: NotLive}
	if l.held() {
		r.Lease = *l
	}
	return r
}
