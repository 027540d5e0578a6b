package client_test

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/lease"
)

// startThreeNodes opens a cluster and returns the addresses of its members.
func startThreeNodes(t testing.TB) []string {
	t.Helper()
	peers := map[string]string{}
	for _, id := range []string{"a", "b", "c"} {
		peers[id] = loopback.Addr(t)
	}
	var addrs []string
	var nodes []*raftlease.Node
	dir := t.TempDir()
	for id, addr := range peers {
		n, err := raftlease.Open(raftlease.Config{ID: id, Dir: filepath.Join(dir, id), Listen: addr, Cluster: raftlease.Founders(slices.Collect(maps.Values(peers))...)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Close() })
		addrs, nodes = append(addrs, addr), append(nodes, n)
	}
	for _, n := range nodes {
		if err := n.Ready(testContext(t)); err != nil {
			t.Fatal(err)
		}
	}
	return addrs
}

// The holder, the handover target and an operator each use a different member.
func TestClient_HandsOver(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	addrs := startThreeNodes(t)
	clients := make([]*client.Client, len(addrs))
	for i, addr := range addrs {
		clients[i] = dial(t, client.Config{}, addr)
	}
	holder, target, operator := clients[0], clients[1], clients[2]
	ctx := testContext(t)
	const ttl = 10 * time.Second
	if _, err := operator.Handover(ctx, "x", "target"); !errors.Is(err, lease.ErrNotFound) {
		t.Errorf("handover of a free name: %v, want ErrNotFound", err)
	}
	g, err := holder.Acquire(ctx, "x", "holder", ttl)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := operator.Handover(ctx, "x", "target"); !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("handover to an owner that is not waiting: %v, want ErrInvalid", err)
	}
	type granted struct {
		lease.Grant
		err error
	}
	got := make(chan granted, 1)
	go func() {
		g, err := target.AcquireWait(ctx, "x", "target", ttl)
		got <- granted{g, err}
	}()
	type handed struct {
		token uint64
		err   error
	}
	done := make(chan handed, 1)
	go func() {
		for { // retry until the target is queued, which an election can delay
			token, err := operator.Handover(ctx, "x", "target")
			if !errors.Is(err, lease.ErrInvalid) || ctx.Err() != nil {
				done <- handed{token, err}
				return
			}
			<-time.After(5 * time.Millisecond)
		}
	}()
	for g.Wanted() == "" {
		g, err = holder.Renew(ctx, g, ttl)
		if err != nil {
			t.Fatal(err)
		}
	}
	if g.Wanted() != "target" {
		t.Errorf("wanted by %q, want target", g.Wanted())
	}
	for _, c := range clients {
		waiting, err := c.Waiters(ctx, "x")
		// After an election, the waiter needs time to queue again.
		for ; err == nil && len(waiting) == 0; waiting, err = c.Waiters(ctx, "x") {
		}
		if err != nil || len(waiting) != 1 || waiting[0].Owner != "target" || waiting[0].Waited <= 0 {
			t.Errorf("waiting: %+v, error %v, want target", waiting, err)
		}
	}
	if len(done) > 0 || len(got) > 0 {
		t.Error("handed over before the holder has released")
	}
	if err := holder.Release(ctx, g); err != nil {
		t.Fatal(err)
	}
	next, end := <-got, <-done
	if next.err != nil || next.Token <= g.Token {
		t.Errorf("the target got %+v, want a token above %d", next, g.Token)
	}
	if end.err != nil || end.token != next.Token {
		t.Errorf("handover: %+v, want token %d", end, next.Token)
	}
}

// If the holder never releases, the handover ends at the operator's deadline. Its outcome is unknown, because the
// holder may have seen the request (G6).
func TestClient_HandoverTimesOutWithoutARelease(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	addrs := startThreeNodes(t)
	c := dial(t, client.Config{}, addrs...)
	ctx := testContext(t)
	if _, err := c.Acquire(ctx, "x", "holder", time.Minute); err != nil {
		t.Fatal(err)
	}
	waiting, leave := context.WithCancel(ctx)
	left := make(chan struct{})
	go func() {
		defer close(left)
		_, _ = c.AcquireWait(waiting, "x", "target", time.Minute)
	}()
	defer func() {
		leave()
		<-left
	}()
	for {
		short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		_, err := c.Handover(short, "x", "target")
		cancel()
		if (errors.Is(err, lease.ErrInvalid) || errors.Is(err, lease.ErrUnavailable)) && ctx.Err() == nil {
			continue // the target is not queued yet, or an election is in progress
		}
		if !errors.Is(err, lease.ErrUnknownOutcome) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("handover: %v, want that its outcome is unknown", err)
		}
		break
	}
	if _, err := c.Handover(ctx, "x\n", ""); !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("handover of nonsense: %v, want ErrInvalid", err)
	}
}
