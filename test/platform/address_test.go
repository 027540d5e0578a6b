package platform

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/transport"
)

func withLateListing(one *pod) { one.listingDelay = 1500 * time.Millisecond }

// behindSidecar returns a pod option that makes inbound connections appear to come from source. If source is empty,
// they appear to come from the pod's own address.
func behindSidecar(source string) func(*pod) {
	return func(one *pod) {
		n := one.host.Network.(podNetwork)
		n.source = source
		if source == "" {
			n.source = one.name
		}
		one.host.Network = n
	}
}

// After an install and a rollout, every member knows the right address of every other member.
func TestAddress_PublishedLate(t *testing.T) {
	for name, options := range map[string][]func(*pod){
		"direct":                       {withLateListing},
		"sidecar on loopback":          {withLateListing, behindSidecar("127.0.0.6")},
		"sidecar on the pod's address": {withLateListing, behindSidecar("")},
		"source rewritten by the host": {withLateListing, behindSidecar("192.168.0.1")},
	} {
		t.Run(name, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				p.addPods(3, options...)
				p.awaitVoters(3)
				g := p.acquire("job", time.Hour)
				p.assertRenewable(g)
				p.addPods(1, options...)
				p.removePods(atOnce, p.pods[0])
				p.awaitVoters(3)
				p.assertRenewable(g)
				time.Sleep(10 * time.Second)
				for _, one := range p.pods {
					for _, m := range one.Status().Members {
						if m.Address != m.ID+":7400" || !m.Up() {
							t.Errorf("pod %s knows member %+v", one.name, m)
						}
					}
				}
			})
		})
	}
}

// Without a registry, nothing would correct a wrongly guessed address, so a node must never adopt a proxy's
// address.
func TestAddress_IgnoresProxyAddress(t *testing.T) {
	for _, source := range []string{"127.0.0.6", ""} {
		t.Run("source "+source, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				founded := func(one *pod) { one.cfg.Cluster = raftlease.Founders("10.0.0.1:7400") }
				p.addPods(1, founded, behindSidecar(source))
				guest := p.startPod(founded)
				time.Sleep(5 * time.Second)
				if addr := guest.Addr(); addr == "127.0.0.6:7400" || addr == "10.0.0.1:7400" {
					t.Errorf("the second node has the address %s", addr)
				}
			})
		})
	}
}

// redirectedNetwork is a network in which a function decides where each connection goes.
type redirectedNetwork struct {
	transport.Network
	route func(addr string) string
}

func (r redirectedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return r.Network.Dial(ctx, r.route(addr))
}

// G1: if a founder's address resolves to several replicas, they must not each form a cluster.
func TestFounders_SharedAddress(t *testing.T) {
	var turn atomic.Int64
	for name, route := range map[string]func(one *pod){
		"DNS with the own address first": func(one *pod) {
			one.host.Lookup = func(context.Context, string) ([]string, error) { return []string{"10.0.0.1", "10.0.0.2"}, nil }
			one.host.Network = redirectedNetwork{one.host.Network, func(addr string) string { return strings.Replace(addr, "orders", one.name, 1) }}
		},
		"load balancer": func(one *pod) {
			var dialed atomic.Bool
			one.host.Network = redirectedNetwork{one.host.Network, func(addr string) string {
				if !dialed.Swap(true) { // the node keeps its first connection, so route that one to the node itself
					return strings.Replace(addr, "orders", one.name, 1)
				}
				return strings.Replace(addr, "orders", fmt.Sprint("10.0.0.", 1+turn.Add(1)%2), 1)
			}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				shared := func(one *pod) { one.cfg.Cluster = raftlease.Founders("orders:7400") }
				p.addPods(1, shared, route)
				second := p.createPod(shared, route)
				n, err := hosted.Open(second.cfg, second.host)
				if err == nil {
					defer n.Close()
					time.Sleep(10 * time.Second)
					err = n.Err()
				}
				if !errors.Is(err, raftlease.ErrFounders) || !strings.Contains(err.Error(), `"orders:7400" reaches more than one node`) {
					t.Errorf("second replica: %v", err)
				}
			})
		})
	}
}
