package client_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/secure"
)

// gate connects to the nodes of a town, some of which have another secret.
type gate struct {
	town *town

	mu     sync.Mutex
	denies []string
	open   []net.Conn
}

func (g *gate) dial(ctx context.Context, addr string) (net.Conn, error) {
	g.mu.Lock()
	denied := slices.Contains(g.denies, addr)
	g.mu.Unlock()
	if denied {
		return nil, &secure.DeniedError{Reason: "it has another secret"}
	}
	conn, err := g.town.network.Host("client").Dial(ctx, addr)
	if err == nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.open = append(g.open, conn)
	}
	return conn, err
}

// deny ends all connections. From now on the nodes at these addresses have another secret.
func (g *gate) deny(addrs ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.open {
		c.Close()
	}
	g.denies, g.open = addrs, nil
}

// A name stands for all nodes, and the one to which it leads has another secret.
func TestClient_DeniedByOneBehindAName(t *testing.T) {
	inTown(t, func(t *town) {
		t.cluster("ours", "good")
		g := &gate{town: t}
		c := dial(t, client.Config{Dial: g.dial}, at("service"))
		c.ResolveBy(func(context.Context, string) ([]string, error) { return []string{"bad", "good"}, nil })
		g.deny(at("service"), at("bad"))
		if _, err := c.List(within(t), ""); err != nil {
			t.Error(err)
		}
		alone := dial(t, client.Config{Dial: g.dial}, at("service"))
		alone.ResolveBy(func(context.Context, string) ([]string, error) { return []string{"bad"}, nil })
		if _, err := alone.List(bg, ""); !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), "another secret") {
			t.Errorf("where all deny it: %v, want ErrInvalid", err)
		}
	})
}

// While a secret is replaced the two ends may differ for a while. That ends no schedule.
func TestClient_DeniedForAWhile(t *testing.T) {
	inTown(t, func(t *town) {
		t.cluster("ours", "a")
		g := &gate{town: t}
		c := dial(t, client.Config{Dial: g.dial}, at("a"))
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		var runs atomic.Int64
		ended := make(chan error, 1)
		go func() {
			ended <- lease.RunSchedule(ctx, c, lease.Job{Name: "x"}, lease.Every(time.Minute),
				func(context.Context, time.Time, lease.Grant) error { runs.Add(1); return nil })
		}()
		time.Sleep(5 * time.Minute)
		g.deny(at("a"))
		if _, err := c.List(within(t), ""); !errors.Is(err, lease.ErrUnavailable) || !strings.Contains(err.Error(), "another secret") {
			t.Errorf("denied: %v, want ErrUnavailable with the reason", err)
		}
		time.Sleep(5 * time.Minute)
		before := runs.Load()
		g.deny()
		time.Sleep(5 * time.Minute)
		if after := runs.Load(); before == 0 || after == before {
			t.Errorf("%d runs before the secret was another, and %d later", before, after-before)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the schedule ended: %v", err)
		}
	})
}
