package client

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/raftlease/raftlease/internal/dnscache"
	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/secure"
)

// lookupTimeout limits one call of resolveNames.
const lookupTimeout = 2 * time.Second

// prefetchedMembers limits the queries that each client of a large cluster sends to DNS.
const prefetchedMembers = 8

// newDNSCache returns the cache through which a client without Config.Dial connects.
func newDNSCache() *dnscache.Cache {
	var d net.Dialer
	return dnscache.New(func(ctx context.Context, addr string) (net.Conn, error) { return d.DialContext(ctx, "tcp", addr) })
}

// defaultDial returns the default of Config.Dial.
func defaultDial(dnsCache *dnscache.Cache, loopbackOnly bool) rpc.Dialer {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		if loopbackOnly && !secure.Loopback(addr) { // a member has advertised it
			return nil, &secure.DeniedError{Reason: "this client has no secret, want " + fmt.Sprintf(secretAdvice, addr)}
		}
		return dnsCache.Dial(ctx, addr)
	}
}

// prefetch resolves the configured names and those of the members that would be tried next. A client
// connects to one member only, so it would otherwise know no other address when that member crashes
// while DNS fails. names is nil if Config.Dial resolves the names.
func (m *memberList) prefetch(dnsCache *dnscache.Cache) {
	if dnsCache == nil {
		return
	}
	for _, addr := range m.configured {
		dnsCache.Prefetch(addr)
	}
	all := *m.all.Load()
	for _, next := range all[:min(len(all), prefetchedMembers)] {
		dnsCache.Prefetch(next.addr)
	}
}

// resolver returns the addresses of a host.
type resolver func(ctx context.Context, host string) ([]string, error)

// resolveNames looks up the configured host names again, because a service name may resolve to all members.
func (c *Client) resolveNames(ctx context.Context) {
	if c.resolve == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var found []string
	for _, addr := range c.members.configured {
		host, port, err := net.SplitHostPort(addr)
		if err != nil || net.ParseIP(host) != nil || host == "localhost" {
			continue
		}
		ips, err := c.resolve(ctx, host)
		if err != nil {
			continue // it has never resolved, but the other names may
		}
		for _, ip := range ips {
			found = append(found, net.JoinHostPort(ip, port))
		}
	}
	c.members.setResolved(found)
}
