package client

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
)

// members are where a client asks: the first one, and when that does not answer
// the next. Configured addresses stay for ever, all others as long as somebody
// names them. Safe for concurrent use.
type members struct {
	open  func(addr string) *member
	fixed []string // Config.Addrs

	all atomic.Pointer[[]*member] // never empty; replaced as a whole, under mu

	mu    sync.Mutex
	told  []string // by the cluster
	found []string // behind the names in fixed
}

func newMembers(fixed []string, open func(addr string) *member) *members {
	m := &members{open: open, fixed: slices.Clone(fixed)}
	m.arrange()
	return m
}

func (m *members) first() *member { return (*m.all.Load())[0] }
func (m *members) count() int     { return len(*m.all.Load()) }

// besides returns the first member that some lacks; nil if there is none.
func (m *members) besides(some []*member) *member {
	for _, one := range *m.all.Load() {
		if !slices.Contains(some, one) {
			return one
		}
	}
	return nil
}

// within reports whether some has all of m.
func (m *members) within(some []*member) bool { return m.besides(some) == nil }

// pass lets everybody begin at the next member, if this one is still the first.
func (m *members) pass(by *member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if all := *m.all.Load(); all[0] == by {
		all = append(slices.Clone(all[1:]), by)
		m.all.Store(&all)
	}
}

// tell replaces the addresses that the cluster has told.
func (m *members) tell(addrs []string) { m.replace(&m.told, addrs) }

// find replaces those that the configured names stand for.
func (m *members) find(addrs []string) { m.replace(&m.found, addrs) }

func (m *members) replace(old *[]string, addrs []string) {
	slices.Sort(addrs)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(*old, addrs) {
		*old = addrs
		m.arrange()
	}
}

// arrange puts all addresses in order. The member that answers stays the first. The
// others come by chance, so that the clients of one that died do not all go to
// the same. Those that were told and the rest take turns: the first may be out of
// reach from here, and behind the others there may be nobody any more.
func (m *members) arrange() {
	var now []*member
	if all := m.all.Load(); all != nil {
		now = *all
	}
	rest := slices.DeleteFunc(slices.Concat(m.fixed, m.found), func(addr string) bool { return slices.Contains(m.told, addr) })
	told := slices.Clone(m.told)
	if now != nil {
		shuffle(told)
		shuffle(rest)
	}
	var next []*member
	add := func(addr string) {
		same := func(m *member) bool { return m.addr == addr }
		if slices.ContainsFunc(next, same) {
			return
		}
		if i := slices.IndexFunc(now, same); i >= 0 {
			next = append(next, now[i])
		} else {
			next = append(next, m.open(addr))
		}
	}
	if now != nil && (slices.Contains(told, now[0].addr) || slices.Contains(rest, now[0].addr)) {
		add(now[0].addr)
	}
	for i := range max(len(told), len(rest)) {
		if i < len(told) {
			add(told[i])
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
