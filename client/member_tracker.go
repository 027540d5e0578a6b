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

// Delays of the memberTracker. All clients of a stopped member move to the others at the same time, so each delay is
// jittered.
const (
	// minFollowInterval is the minimum time between the starts of two Follow calls. It is short because the client
	// learns nothing between calls, and a rollout may replace all members within a second.
	minFollowInterval = 100 * time.Millisecond

	// The delay after a round in which no member responded grows from minRoundDelay to maxRoundDelay.
	minRoundDelay = time.Second
	maxRoundDelay = 10 * time.Second

	lookupTimeout = 2 * time.Second
)

// resolver returns the addresses of a host.
type resolver func(ctx context.Context, host string) ([]string, error)

// memberTracker keeps the client's member list up to date. It keeps one Follow call open, to which a member responds
// when the membership changes, when it shuts down, and periodically. So even an idle client keeps up when all members
// are replaced in quick succession.
type memberTracker struct {
	*Client
	version      string // opaque version of the last accepted member list
	appliedIndex uint64 // applied index of the member that sent that list
	clusterID    string // that member's cluster; a replacement cluster restarts at index 0

	addrs []string // addresses from that list, and from stale lists received since
}

// run tracks the members until the client closes.
func (f *memberTracker) run() {
	roundDelay := minRoundDelay
	for pause, failures := time.Duration(0), 0; f.sleep(pause); {
		f.members.prefetch(f.dnsCache)
		began := time.Now()
		updated := f.awaitUpdate(f.members.first())
		pause = minFollowInterval - time.Since(began)
		if updated {
			failures, roundDelay = 0, minRoundDelay
			continue
		}
		f.resolveNames(f.ctx)
		failures++
		if failures >= f.members.count() {
			pause, roundDelay, failures = roundDelay, min(2*roundDelay, maxRoundDelay), 0
		}
	}
}

// awaitUpdate waits for an update from m, and reports whether m is worth following further. If not, it moves all
// calls on to the next member. If m is merely at its limit of Follow calls, awaitUpdate polls its status instead.
func (f *memberTracker) awaitUpdate(m *member) bool {
	resp, err := m.cluster.Follow(f.ctx, &pb.FollowRequest{Members: f.version})
	if f.ctx.Err() != nil {
		return false
	}
	outcome, err := classifyError(err)
	if outcome == notExecuted { // m may be at its limit of Follow calls
		s, statusErr := m.cluster.Status(rpc.OfOwnCluster(f.ctx), &pb.StatusRequest{})
		if statusErr == nil && f.applyStatus(s) {
			return f.sleep(maxRoundDelay)
		}
	}
	if err != nil {
		f.outage.recordFailure(f.members, m, outcome, err)
	} else if f.applyStatus(resp.Status) {
		f.version = resp.Members
		f.outage.recordSuccess()
		if resp.Status.State != "stopping" {
			return true
		}
	}
	f.members.rotatePast(m)
	return false
}

// sleep waits for between d/2 and d. It returns false if the client closes.
func (f *memberTracker) sleep(d time.Duration) bool {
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

// applyStatus updates the member list from a member's status, and reports whether that status is current. A
// partitioned or lagging member may miss the latest changes, so a status is stale if it names no leader, or has a
// lower applied index than the last current one. A stale status adds addresses but removes none. It cannot be
// ignored, because a stopping leader may know no successor, and yet be the last source of the others' addresses.
func (f *memberTracker) applyStatus(s *pb.StatusResponse) bool {
	if s.GetClusterId() == "" {
		return false
	}
	var addrs []string
	for _, m := range s.Members {
		var bad lease.Faults
		checkAddr(&bad, "address", m.Address)
		if bad.Err() == nil {
			addrs = append(addrs, m.Address)
		}
	}
	current := s.LeaderId != "" && (s.AppliedIndex >= f.appliedIndex || s.ClusterId != f.clusterID)
	if current {
		f.appliedIndex, f.clusterID = s.AppliedIndex, s.ClusterId
	}
	if !current || len(addrs) == 0 {
		addrs = append(addrs, f.addrs...)
	}
	slices.Sort(addrs)
	f.addrs = slices.Compact(addrs)
	f.members.setAdvertised(slices.Clone(f.addrs))
	return current
}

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
