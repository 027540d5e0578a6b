package membership

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/transport"
)

const publishedPort = ":17400"

// natNetwork is the network of a container whose port 7400 is published under another number. It cannot reach its own
// published port.
type natNetwork struct {
	transport.Network
	host string
}

func (n natNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, published := strings.CutSuffix(addr, publishedPort)
	if !published || host == n.host {
		return nil, syscall.ECONNREFUSED
	}
	return n.Network.Dial(ctx, host+":7400")
}

func natConfig(c *nodetest.Cluster, id string) raftlease.Config {
	cfg := c.Config(id)
	cfg.Advertise, cfg.Cluster = id+publishedPort, raftlease.Founders("a"+publishedPort, "b"+publishedPort, "c"+publishedPort)
	return cfg
}

func openBehindNAT(c *nodetest.Cluster, cfg raftlease.Config, host string) (*raftlease.Node, error) {
	on := c.Host(cfg)
	on.Network = natNetwork{on.Network, host}
	return hosted.Open(cfg, on)
}

func startBehindNAT(c *nodetest.Cluster, ids ...string) {
	for _, id := range ids {
		n, err := openBehindNAT(c, natConfig(c, id), id)
		if err != nil {
			c.T.Fatal(err)
		}
		c.Nodes[id] = n
	}
	c.Ready()
	time.Sleep(12 * time.Second)
}

func TestAdvertise_FoundersBehindNATSurviveARollingRestart(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		startBehindNAT(c, nodetest.ABC...)
		for _, id := range nodetest.ABC {
			c.Close(c.Nodes[id])
			startBehindNAT(c, id)
			nodetest.Acquire(t, c.Nodes[id], id, "me")
		}
		for _, m := range c.Leader().Status().Members {
			if m.Address != m.ID+publishedPort || !m.Voter {
				t.Errorf("the member is %+v, want a voter at its published port", m)
			}
		}
	})
}

func TestAdvertise_PeersLogThatItIsNeeded(t *testing.T) {
	for advertise, want := range map[string]bool{"": true, "a" + publishedPort: false} {
		var log strings.Builder
		nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
			c.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			startBehindNAT(c, nodetest.ABC...)
			c.Close(c.Nodes["a"])
			time.Sleep(20 * time.Second) // an ordinary outage gets no such advice
			cfg := natConfig(c, "a")
			cfg.Advertise = advertise
			n, err := openBehindNAT(c, cfg, "a")
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			time.Sleep(20 * time.Second)
		})
		for _, text := range []string{"--advertise", "responds at a:17400, but advertises a:7400"} {
			if strings.Contains(log.String(), text) != want {
				t.Errorf("with Advertise %q, want %q in the log: %v\n%s", advertise, text, want, &log)
			}
		}
	}
}

// The directory of a running node is copied, and the copy starts on another host or on the same one. A copy with the
// same address on the same host is not found; see docs/design/lifecycle.md.
func TestAdvertise_CopyIsFound(t *testing.T) {
	for name, tc := range map[string]struct {
		host, advertises string
		originalStops    bool
	}{
		"its own address":                   {"d", "d", false},
		"the same address":                  {"d", "a", false},
		"its own address, on the same host": {"a", "d", true},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
				startBehindNAT(c, nodetest.ABC...)
				cfg := natConfig(c, "a")
				if err := os.CopyFS(cfg.Dir+"-copy", os.DirFS(cfg.Dir)); err != nil {
					t.Fatal(err)
				}
				cfg.Dir, cfg.Listen, cfg.Advertise = cfg.Dir+"-copy", c.Addr("d"), tc.advertises+publishedPort
				duplicate, err := openBehindNAT(c, cfg, tc.host)
				time.Sleep(30 * time.Second)
				if err == nil {
					defer duplicate.Close()
					err = duplicate.Err()
				}
				originalErr := c.Nodes["a"].Err()
				if (originalErr != nil) != tc.originalStops {
					t.Errorf("the original has the error %v, and the copy %v", originalErr, err)
				}
				nodetest.AssertError(t, errors.Join(err, originalErr), raftlease.ErrDirectory, "copy")
			})
		})
	}
}
