package membership

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/transport/secure"
)

const (
	greetTimeout = time.Second      // of a round of greetings
	callerTime   = 10 * time.Second // for which an address is greeted in turn
	maxCallers   = 64               // addresses that are: anybody can name some
	// A round greets so many addresses at once, and then one in each greetGap: a hundred connections
	// at once would hold up renewals (G8).
	greetAtOnce = 16
	greetGap    = time.Millisecond
)

// Calls are what a node asks others about membership.
type Calls interface {
	// Hello greets whoever answers at address.
	Hello(ctx context.Context, address string, from Server, cluster string) (Greeting, error)
	// Remove asks server to take node out of the cluster, if it leads. Errors are those
	// of replica.Peers.
	Remove(ctx context.Context, server, node string) error
}

// Greeting is what a node tells of itself and of its cluster.
type Greeting struct {
	From      Server
	Cluster   string   // empty while in none
	Addresses []string // of the founders, as configured
	Founders  []string // disks that formed the cluster
	Follows   []string // the clusters from which it has its state, the first one first
	Members   []Member // of the latest configuration that it knows
	Joins     bool     // it belongs to the cluster, and has never been a member
	Leads     bool
	Led       bool // it knows a leader
	Term      uint64
	Callers   []string // addresses from which members greeted lately
	Process   uint64   // random, so that a node knows itself, also by another address
	Caller    string   // where the greeting came from: a founder's address, or only a host
	Standby   bool     // the sender leads, and has no vote to give to the member that asked
	Uses      Level    // the highest that its cluster uses, as far as it knows
}

// Greet answers the greeting of another node. It believes nothing of it: anybody could say
// that a member is elsewhere now, which would stop the real one. What is answered at an
// address counts. A later process of a member is asked for that at once, before it has its
// answer: if its disk is set back to an older copy one day, the others have to know (G5).
func (m *Membership) Greet(from Server, cluster string) Greeting {
	id := m.book.identity()
	g := Greeting{
		From: m.me(), Cluster: id.Cluster, Addresses: m.cfg.Cluster.Founders(), Founders: id.Founders, Follows: id.Follows, Members: m.Members(),
		Joins: id.Cluster != "" && !id.Member, Process: m.process, Uses: id.Uses,
	}
	if r := m.part(); r != nil {
		g.Leads, g.Led, g.Term = r.Serves(), r.Leader() != "", r.Stats().Term
		member, _ := r.Members().Has(from.Disk)
		g.Standby = g.Leads && member && m.isComplete()
	}
	if cluster == "" { // a later process of a member may be elsewhere
		m.mu.Lock()
		defer m.mu.Unlock()
		g.Caller = m.reached[from.Disk]
		return g
	}
	if cluster != id.Cluster {
		return g
	}
	if from.Address != "" && from.Incarnation > id.Servers[from.Disk].Incarnation {
		m.ask(from.Address)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	g.Callers = recent(m.callers)
	note(m.callers, from.Address)
	i := slices.IndexFunc(g.Members, func(s Member) bool { return s.Disk == from.Disk })
	m.changeDue = m.changeDue || from.Leaving || i < 0 || !g.Members[i].Voter && !m.complete
	return g
}

// ask learns which server of this cluster is at address. It does not name the cluster, or
// it would be asked in turn.
func (m *Membership) ask(address string) {
	ctx, cancel := context.WithTimeout(context.Background(), greetTimeout/2)
	defer cancel()
	if g, err := m.cfg.Calls.Hello(ctx, address, Server{}, ""); err == nil && g.Cluster == m.Cluster() {
		m.learn(g.From)
	}
}

// round greets everybody who may be there.
func (m *Membership) round(ctx context.Context) map[string]Greeting {
	m.locate(ctx)
	began := time.Now()
	answers := m.greet(ctx, m.addresses())
	led, reached, used := map[string]bool{}, map[string]string{}, levels{}
	witness, leader := false, false
	for addr, g := range answers {
		used[g.Cluster] = max(used[g.Cluster], g.Uses)
		// New replicas that reach only each other know nothing about the cluster of their record.
		witness = witness || m.cfg.Cluster.Registry() == nil || g.Cluster != "" && !g.Joins
		leader = leader || g.Leads || g.Led && len(g.Members) > 1 // the only member may wait for the grants of a lost cluster
		if g.Leads {
			led[g.Cluster] = true
		}
		if slices.Contains(m.cfg.Cluster.Founders(), addr) {
			reached[g.From.Disk] = addr
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reached, m.clusters, m.used = reached, led, used
	m.leaderless, m.asked = witness && !leader, began
	return answers
}

// contactLimit is how long a message of a leader and its answer may take.
const contactLimit = 2 * time.Second

// Silent returns for how long nothing was heard of a server, at least; 0 while it answers.
// Who has led for a while knows that at once, everybody else after the next round of greetings.
func (m *Membership) Silent(disk string) time.Duration {
	r, self := m.part(), m.Self()
	m.mu.Lock()
	defer m.mu.Unlock()
	heard, due := m.heard[disk], m.asked
	if r != nil && r.Contact(disk).After(heard) {
		heard = r.Contact(disk)
	}
	if r != nil && r.Served() >= contactLimit {
		due = time.Now().Add(-contactLimit)
	}
	if disk == self || !heard.Before(due) {
		return 0
	}
	if heard.Before(m.began) {
		heard = m.began
	}
	return time.Since(heard)
}

// Missing returns the disks of the members that are silent.
func (m *Membership) Missing() []string {
	var all []string
	for _, s := range m.Members() {
		if m.Silent(s.Disk) > 0 {
			all = append(all, s.Disk)
		}
	}
	return all
}

// Leaderless reports whether other members or founders are there and none of them serves as leader or follows one.
func (m *Membership) Leaderless() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leaderless
}

func (m *Membership) isComplete() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.complete
}

// learn takes over what members say of themselves, and what others say of them.
func (m *Membership) learn(servers ...Server) {
	if members := m.Members(); len(members) > 0 { // else this server has still to join
		servers = slices.DeleteFunc(servers, func(s Server) bool {
			return !slices.ContainsFunc(members, func(m Member) bool { return m.Disk == s.Disk })
		})
	}
	for i, s := range servers {
		if known := m.Node(s.Disk); known != "" && known != s.Node && m.certified() {
			servers[i].Node = known
		}
	}
	m.mu.Lock()
	for _, s := range servers {
		m.committed[s.Disk] = max(m.committed[s.Disk], s.Committed)
	}
	m.mu.Unlock()
	m.try("learn addresses", m.book.learn(servers...))
}

// greet says hello at all these addresses, and returns the answers by
// address. From members of the same cluster it learns where the others are, and from
// its own answer and from everybody's where it is itself.
func (m *Membership) greet(ctx context.Context, addresses []string) map[string]Greeting {
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	answers := map[string]Greeting{}
	cluster, me := m.Cluster(), m.me()
	for i, addr := range addresses {
		wg.Go(func() {
			time.Sleep(time.Duration(i+1-greetAtOnce) * greetGap)
			g, err := m.cfg.Calls.Hello(ctx, addr, me, cluster)
			m.isDenied(addr, err)
			if err != nil {
				m.log.Debug("say hello", "addr", addr, "err", err)
				return
			}
			if g.Process == m.process {
				m.isAt(addr)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[addr] = g
		})
	}
	wg.Wait()
	var known []Server
	for _, g := range answers {
		m.isSeenAt(g.Caller)
		if g.Cluster == cluster && cluster != "" {
			m.mu.Lock()
			m.standby = m.standby || g.Standby
			m.heard[g.From.Disk] = time.Now()
			for _, addr := range g.Callers {
				note(m.hints, addr)
			}
			m.mu.Unlock()
			known = append(known, g.From)
			for _, s := range g.Members {
				known = append(known, s.Server)
			}
		}
	}
	m.learn(known...)
	return answers
}

// isDenied notes why the node at addr does not talk to this one, if it does not.
func (m *Membership) isDenied(addr string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if why, ok := errors.AsType[*secure.DeniedError](err); ok {
		m.denied[addr] = why.Reason
	} else {
		delete(m.denied, addr)
	}
}

// isAt notes that this node answers at addr. The address in the list of founders is the
// one by which the others know it.
func (m *Membership) isAt(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.address == "" || slices.Contains(m.cfg.Cluster.Founders(), addr) {
		m.address = addr
	}
}

// isSeenAt notes what others say of where this node is, if nothing better is known: the
// founder's address at which they reach it, or the host from which its greetings come.
func (m *Membership) isSeenAt(host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, _, err := net.SplitHostPort(host); err == nil {
		if list := m.cfg.Cluster.Founders(); slices.Contains(list, host) && !slices.Contains(list, m.address) {
			m.address = host
		}
		return
	}
	if _, port, err := net.SplitHostPort(m.cfg.Listen); err == nil && host != "" && m.address == "" {
		m.address = net.JoinHostPort(host, port)
	}
}

// wildcard reports whether addr is no address that others can dial.
func wildcard(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err != nil || host == "" || net.ParseIP(host).IsUnspecified()
}

// addresses returns where others may be.
func (m *Membership) addresses() []string {
	seen := map[string]bool{}
	for _, addr := range m.cfg.Cluster.Founders() {
		seen[addr] = true
	}
	for _, s := range m.book.identity().Servers {
		seen[s.Address] = true
	}
	// Who comes back at a new address waits until it is found there.
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, addr := range slices.Concat(m.found, recent(m.callers), recent(m.hints)) {
		seen[addr] = true
	}
	delete(seen, "")
	if slices.Contains(m.cfg.Cluster.Founders(), m.address) || len(m.cfg.Cluster.Founders()) == 0 {
		delete(seen, m.address) // else this node has still to find itself
	}
	return slices.Sorted(maps.Keys(seen))
}

// note notes that somebody is or was at addr. A flood of addresses costs any of them its place.
func note(at map[string]time.Time, addr string) {
	if addr == "" {
		return
	}
	if _, known := at[addr]; !known && len(at) >= maxCallers {
		for old := range at {
			delete(at, old)
			break
		}
	}
	at[addr] = time.Now()
}

// recent forgets what is older than callerTime and returns the rest.
func recent(at map[string]time.Time) []string {
	maps.DeleteFunc(at, func(_ string, t time.Time) bool { return time.Since(t) > callerTime })
	return slices.Sorted(maps.Keys(at))
}
