package client

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Pauses of a client that follows. All clients of a member that ended come to others at the same
// time, so each pause is cut short by chance.
const (
	// next is the least time between the beginnings of two calls. While none is open the client
	// hears nothing, and an update may replace all members within a second.
	next = 100 * time.Millisecond

	// The pause after a round in which no member told anything grows from soon to seldom.
	soon   = time.Second
	seldom = 10 * time.Second

	lookUpLimit = 2 * time.Second
)

// resolver returns the addresses of a host.
type resolver func(ctx context.Context, host string) ([]string, error)

// follower learns where the members are. It keeps one call open, which a member answers when that
// has changed and when it ends itself, and every now and then. So a client is not lost when all are
// replaced within a moment, whether it has anything to ask for or not.
type follower struct {
	*Client
	known string // what stands for the members that were told last
	index uint64 // what the member that told them had applied
	in    string // its cluster: one that follows another begins at index 0

	addrs []string // that it told, and that others have told since
}

// follow runs until the client closes.
func (f *follower) follow() {
	rounds := soon
	for pause, asked := time.Duration(0), 0; f.sleep(pause); {
		f.members.prefetch(f.names)
		began := time.Now()
		heard := f.hear(f.members.first())
		if pause = next - time.Since(began); heard {
			asked, rounds = 0, soon
			continue
		}
		f.findNames(f.ctx)
		if asked++; asked >= f.members.count() {
			pause, rounds, asked = rounds, min(2*rounds, seldom), 0
		}
	}
}

// hear waits for news from m, and reports whether m can be expected to have more. Else everybody
// goes on at the next one, unless m only has no room for another follower: then it is asked.
func (f *follower) hear(m *member) bool {
	a, err := m.cluster.Follow(f.ctx, &pb.FollowRequest{Members: f.known})
	if f.ctx.Err() != nil {
		return false
	}
	effect, err := judge(err)
	if effect == notDone { // perhaps it has no room for another follower
		s, asked := m.cluster.Status(rpc.OfOwnCluster(f.ctx), &pb.StatusRequest{})
		if asked == nil && f.believe(s) {
			return f.sleep(seldom)
		}
	}
	if err != nil {
		f.outage.failed(f.members, m, effect, err)
	} else if f.believe(a.Status) {
		f.known = a.Members
		f.outage.over()
		if a.Status.State != "stopping" {
			return true
		}
	}
	f.members.pass(m)
	return false
}

// sleep returns after half of d to d, and false when the client closes.
func (f *follower) sleep(d time.Duration) bool {
	if d <= 0 {
		return f.ctx.Err() == nil
	}
	timer := time.NewTimer(d/2 + rand.N(d/2+1))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-f.ctx.Done():
		return false
	}
}

// believe takes over the addresses that a member tells. One that is cut off or lags may lack the
// latest: so one without a leader is not believed, nor one that has applied less than the one that
// was believed last. Its addresses count beside the known ones, not in their place: a leader that
// stops may know no successor, and is the last to tell where the others are.
func (f *follower) believe(s *pb.StatusResponse) bool {
	if s.GetClusterId() == "" {
		return false
	}
	var addrs []string
	for _, m := range s.Members {
		var bad lease.Faults
		if checkAddr(&bad, "address", m.Address); bad.Err() == nil {
			addrs = append(addrs, m.Address)
		}
	}
	current := s.LeaderId != "" && (s.AppliedIndex >= f.index || s.ClusterId != f.in)
	if current {
		f.index, f.in = s.AppliedIndex, s.ClusterId
	}
	if !current || len(addrs) == 0 {
		addrs = append(addrs, f.addrs...)
	}
	slices.Sort(addrs)
	f.addrs = slices.Compact(addrs)
	f.members.tell(slices.Clone(f.addrs))
	return current
}

// findNames asks anew what the configured names stand for: that of a service may be
// the name of all members.
func (c *Client) findNames(ctx context.Context) {
	if c.resolve == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpLimit)
	defer cancel()
	var found []string
	for _, addr := range c.members.fixed {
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
	c.members.find(found)
}
