package client

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
)

// memberList is the ordered list of members that a client tries. Calls start at the first member, and move to the next
// if it does not respond. Configured addresses stay in the list forever. Other addresses stay for as long as the
// cluster or DNS reports them. It is safe for concurrent use.
type memberList struct {
	newMember  func(addr string) *member
	configured []string // Config.Addrs

	all atomic.Pointer[[]*member] // never empty; replaced as a whole, under mu

	mu         sync.Mutex
	advertised []string // addresses that the cluster reported
	resolved   []string // addresses to which the configured names resolve
}

func newMemberList(configured []string, newMember func(addr string) *member) *memberList {
	m := &memberList{newMember: newMember, configured: slices.Clone(configured)}
	m.reorder()
	return m
}

func (m *memberList) first() *member { return (*m.all.Load())[0] }
func (m *memberList) count() int     { return len(*m.all.Load()) }

// firstExcept returns the first member that is not in excluded, or nil.
func (m *memberList) firstExcept(excluded []*member) *member {
	for _, candidate := range *m.all.Load() {
		if !slices.Contains(excluded, candidate) {
			return candidate
		}
	}
	return nil
}

// allIn reports whether set contains every member.
func (m *memberList) allIn(set []*member) bool { return m.firstExcept(set) == nil }

// rotatePast moves the member that failed from the front of the list to its end, if it is still in front.
func (m *memberList) rotatePast(failed *member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if all := *m.all.Load(); all[0] == failed {
		all = append(slices.Clone(all[1:]), failed)
		m.all.Store(&all)
	}
}

// setAdvertised replaces the addresses that the cluster reported.
func (m *memberList) setAdvertised(addrs []string) { m.replaceAddrs(&m.advertised, addrs) }

// setResolved replaces the addresses to which the configured names resolve.
func (m *memberList) setResolved(addrs []string) { m.replaceAddrs(&m.resolved, addrs) }

func (m *memberList) replaceAddrs(old *[]string, addrs []string) {
	slices.Sort(addrs)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(*old, addrs) {
		*old = addrs
		m.reorder()
	}
}

// reorder rebuilds the list from all known addresses. The current first member stays first. The other members are
// shuffled, so that the clients of a dead member do not all fail over to the same member. Advertised addresses
// alternate with configured and resolved addresses, because either kind may be useless: an advertised address may be
// unreachable from this client, and a configured or resolved address may be out of date.
func (m *memberList) reorder() {
	var current []*member
	if all := m.all.Load(); all != nil {
		current = *all
	}
	rest := slices.DeleteFunc(slices.Concat(m.configured, m.resolved), func(addr string) bool { return slices.Contains(m.advertised, addr) })
	advertised := slices.Clone(m.advertised)
	if current != nil {
		shuffle(advertised)
		shuffle(rest)
	}
	var next []*member
	add := func(addr string) {
		same := func(m *member) bool { return m.addr == addr }
		if slices.ContainsFunc(next, same) {
			return
		}
		if i := slices.IndexFunc(current, same); i >= 0 {
			next = append(next, current[i])
		} else {
			next = append(next, m.newMember(addr))
		}
	}
	if current != nil && (slices.Contains(advertised, current[0].addr) || slices.Contains(rest, current[0].addr)) {
		add(current[0].addr)
	}
	for i := range max(len(advertised), len(rest)) {
		if i < len(advertised) {
			add(advertised[i])
		}
		if i < len(rest) {
			add(rest[i])
		}
	}
	m.all.Store(&next)
}

func shuffle(addrs []string) {
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
}

// prefer rotates the list so that calls start at the given member. It does nothing if that member is no longer listed.
func (m *memberList) prefer(first *member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := *m.all.Load()
	if i := slices.Index(all, first); i > 0 {
		all = slices.Concat(all[i:], all[:i])
		m.all.Store(&all)
	}
}
