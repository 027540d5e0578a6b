package sim

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// A resolver sends a query lookupAttempts times, and waits lookupTimeout for each response.
const (
	lookupAttempts = 2
	lookupTimeout  = 5 * time.Second
)

// deadIP is an address that drops all packets.
const deadIP = "dead"

// nameServer resolves the host names in the machines' addresses. An IP address is written as "name#generation".
// Faults may overlap, so each field counts those that are in effect.
type nameServer struct {
	mu              sync.Mutex
	silent, failing int
	withdrawn       map[string]int    // by name
	deadFirst       map[string]int    // by name; the response begins with deadIP
	generations     map[string]int    // by name, how often it has got a new IP address
	heirs           map[string]string // by former IP address, the name that has it now; "" for none
	lostQueries     busyPeriod        // active while a resolver may still wait for a response that will not come
}

func newNameServer() *nameServer {
	return &nameServer{withdrawn: map[string]int{}, deadFirst: map[string]int{}, generations: map[string]int{}, heirs: map[string]string{}}
}

// change calls f with s.mu held.
func (s *nameServer) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// ipOf returns the present IP address of name. s.mu is held.
func (s *nameServer) ipOf(name string) string { return fmt.Sprint(name, "#", s.generations[name]) }

// lookup is net.Resolver.LookupHost.
func (s *nameServer) lookup(ctx context.Context, name string) ([]string, error) {
	for range lookupAttempts {
		if ips, responded := s.query(name); len(ips) > 0 {
			return ips, nil
		} else if responded {
			return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
		}
		if !wait.Sleep(ctx, lookupTimeout) {
			break
		}
	}
	return nil, &net.DNSError{Name: name, Err: "i/o timeout", IsTimeout: true}
}

func (s *nameServer) query(name string) (ips []string, responded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.silent > 0:
		s.lostQueries.extend(lookupTimeout)
		return nil, false
	case s.failing > 0, s.withdrawn[name] > 0:
		return nil, true
	case s.deadFirst[name] > 0:
		return []string{deadIP, s.ipOf(name)}, true
	}
	return []string{s.ipOf(name)}, true
}

// state returns the present IP address of name, and reports whether a lookup would return it promptly.
func (s *nameServer) state(name string) (ip string, resolves bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ipOf(name), s.silent == 0 && s.failing == 0 && s.withdrawn[name] == 0 && !s.lostQueries.active()
}

// route returns the name whose machine receives the packets for ip, or "" if they are dropped.
func (s *nameServer) route(ip string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if name, _, _ := strings.Cut(ip, "#"); ip == s.ipOf(name) {
		return name
	}
	return s.heirs[ip]
}

func hostName(addr string) string { return strings.TrimSuffix(addr, port) }

// dnsOutages are the ways in which a lookup can fail to return a name's address first. Each adds n to its counter.
var dnsOutages = map[string]func(s *nameServer, name string, n int){
	"silent DNS":     func(s *nameServer, _ string, n int) { s.silent += n },
	"failing DNS":    func(s *nameServer, _ string, n int) { s.failing += n },
	"withdrawn name": func(s *nameServer, name string, n int) { s.withdrawn[name] += n },
	"dead address":   func(s *nameServer, name string, n int) { s.deadFirst[name] += n },
}

// dnsFault returns the fault for one of dnsOutages. Established connections need no lookup, so it often resets them too.
func dnsFault(outage string) func(*world, *machine) func() {
	add := dnsOutages[outage]
	return func(w *world, m *machine) func() {
		name := hostName(m.addr)
		w.dns.change(func() { add(w.dns, name, 1) })
		if w.coinFlip() {
			resetConnections(w, m)
		}
		return func() { w.dns.change(func() { add(w.dns, name, -1) }) }
	}
}

// changeIP replaces a pod: its name is withdrawn while it is away, and then leads to a new IP address. The former address
// stays silent, or goes to another member.
func changeIP(w *world, m *machine) func() {
	name, heir := hostName(m.addr), ""
	if other := w.randomOther(m); other != nil && w.coinFlip() {
		heir = hostName(other.addr)
	}
	w.stop(m, w.coinFlip())
	w.dns.change(func() {
		w.dns.heirs[w.dns.ipOf(name)] = heir
		w.dns.generations[name]++
		w.dns.withdrawn[name]++
	})
	return func() {
		w.dns.change(func() { w.dns.withdrawn[name]-- })
		w.restartAsync(m)
	}
}
