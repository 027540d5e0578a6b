package state

import (
	"cmp"
	"fmt"
	"slices"
)

// apply executes one command that was decided in decidedTerm and stored in a log entry of entryTerm. The caller holds
// m.mu.
//
// The two terms differ when a leader is deposed and elected again between deciding a command and appending it. Another
// leader may have renewed grants in between, and a late Expire command would end them (rule 13). Every such command is
// therefore Stale, and the callers retry their requests.
func (m *Machine) apply(index, entryTerm, decidedTerm uint64, c Command) Result {
	if decidedTerm != entryTerm && c.Kind != KindEpoch {
		return Result{Code: Stale}
	}
	if f := c.validate(); f != nil {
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
		return Result{Code: OK} // ApplyEntry applies the group
	}
	m.nextToken = max(m.nextToken, min(c.MinNextToken(), maxToken)) // only KindEpoch gets here
	return Result{Code: OK, Term: entryTerm}
}

// applyAtomically executes cmds if all of them succeed. Otherwise the state is unchanged, and the first failure is the
// result of every command.
func (m *Machine) applyAtomically(index, entryTerm, decidedTerm uint64, cmds []Command) []Result {
	before, results := m.clone(), make([]Result, len(cmds))
	for i, c := range cmds {
		results[i] = m.apply(index, entryTerm, decidedTerm, c)
		if results[i].Code != OK {
			m.contents = before
			return slices.Repeat(results[i:i+1], len(cmds))
		}
	}
	return results
}

// validate returns the limits that c violates. The names in an Expire are not checked, because an invalid name matches
// no grant.
func (c Command) validate() (f Faults) {
	switch c.Kind {
	case KindAcquire, KindRenew, KindRelease:
		f.checkIdentifier("name", c.Name)
		f.checkIdentifier("owner", c.Owner)
	case KindPut, KindBreak, KindShorten:
		f.checkIdentifier("name", c.Name)
	case KindExpire, KindEpoch, KindTogether:
	default:
		f.add("kind", fmt.Sprint(c.Kind), fmt.Sprintf("%d to %d", KindAcquire, kindEnd-1))
	}
	if c.Kind == KindRenew || c.Kind == KindRelease || c.Kind == KindPut {
		f.checkToken(c.Token)
	}
	if c.Kind == KindAcquire || c.Kind == KindRenew || c.Kind == KindShorten {
		f.checkTTL(c.TTL)
	}
	if c.Kind == KindPut {
		f.checkData(c.Data)
	}
	return f
}

// acquire grants a free name with the next token. If the same owner already holds the name, acquire records a renewal.
// The grant keeps its token and the larger of the two TTLs, because the recorded TTL must cover the longest promise
// that may be outstanding (G3). If another owner holds the name, the result is Held. When the tokens are exhausted,
// acquiring a free name is Rejected (G2), but a held name can still be renewed.
func (m *Machine) acquire(index uint64, c Command) Result {
	old := m.get(c.Name)
	if !old.held() && m.nextToken > maxToken {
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
		return m.update(&l)
	}
	l := Lease{Name: c.Name, Owner: c.Owner, Token: m.nextToken, TTL: c.TTL, Revision: index}
	if old != nil {
		l.Data, l.DataToken = old.Data, old.DataToken
	}
	m.nextToken++
	m.liveGrants++
	r := m.update(&l)
	r.New = true
	return r
}

// renew records a renewal of the named grant. It keeps the larger TTL and sets a new revision, so that an expiry
// decided earlier has no effect.
func (m *Machine) renew(index uint64, c Command) Result {
	old := m.get(c.Name)
	if !old.hasToken(c.Token) || old.Owner != c.Owner {
		return notLiveResult(old)
	}
	l := *old
	l.TTL, l.Revision = max(l.TTL, c.TTL), index
	return m.update(&l)
}

// release ends the named grant. If that grant is not live, the result is NotLive.
func (m *Machine) release(index uint64, c Command) Result {
	old := m.get(c.Name)
	if !old.hasToken(c.Token) || old.Owner != c.Owner {
		return notLiveResult(old)
	}
	return m.endGrant(index, old)
}

// expire ends each named grant that has been neither ended nor renewed since the command was decided.
func (m *Machine) expire(index uint64, c Command) Result {
	var ended []Lease
	for _, e := range c.ExpireTargets {
		l := m.get(e.Name)
		if l.hasToken(e.Token) && l.Revision == e.Revision {
			ended = append(ended, m.free(index, l))
		}
	}
	slices.SortFunc(ended, func(a, b Lease) int { return cmp.Compare(a.Name, b.Name) })
	return Result{Code: OK, Ended: ended}
}

// put writes the lease's data, which requires the token of the live grant (G7). Empty data removes the stored data. A
// put is not a renewal, so the revision does not change. A put that arrives after a later put of the same writer has no
// effect: the writer had either completed or abandoned it before sending the later put.
func (m *Machine) put(c Command) Result {
	old := m.get(c.Name)
	if !old.hasToken(c.Token) {
		return notLiveResult(old)
	}
	if c.Order.before(old.LastWrite) {
		return Result{Code: OK, Lease: *old}
	}
	l := *old
	l.Data, l.DataToken, l.LastWrite = nil, 0, c.Order
	if len(c.Data) > 0 {
		l.Data, l.DataToken = c.Data, c.Token
	}
	return m.update(&l)
}

// breakLease ends the grant with the command's token, or any live grant if the token is 0. It is an operator's command
// that does not wait for the holder, so G3 does not apply.
func (m *Machine) breakLease(index uint64, c Command) Result {
	old := m.get(c.Name)
	if !old.held() || (c.Token != 0 && !old.hasToken(c.Token)) {
		return notLiveResult(old)
	}
	return m.endGrant(index, old)
}

// update stores l and returns it as a successful result.
func (m *Machine) update(l *Lease) Result {
	m.store(l)
	return Result{Code: OK, Lease: *l}
}

// endGrant frees l and returns the successful result of a release or a break.
func (m *Machine) endGrant(index uint64, l *Lease) Result {
	ended := m.free(index, l)
	return Result{Code: OK, Lease: ended, Ended: []Lease{ended}}
}

// free ends the live grant of l and returns the lease as it was before. The data is kept for the next holder. A record
// without data is deleted.
func (m *Machine) free(index uint64, l *Lease) Lease {
	m.liveGrants--
	if len(l.Data) == 0 {
		m.leases.Delete(l)
	} else {
		m.store(&Lease{Name: l.Name, Revision: index, Data: l.Data, DataToken: l.DataToken})
	}
	return *l
}

// notLiveResult returns the result of a command whose grant is not the live grant of l.
func notLiveResult(l *Lease) Result {
	r := Result{Code: NotLive}
	if l.held() {
		r.Lease = *l
	}
	return r
}
