//go:build unix

package cluster

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/lease"
)

// nodeEnv is the environment variable that makes this test binary run as a node. Its value is a nodeSpec in JSON.
const nodeEnv = "RAFTLEASE_TEST_NODE"

// nodeSpec describes what a node process does.
type nodeSpec struct {
	ID, Dir, Listen string
	Peers           map[string]string
	Routes          map[string]string // the relay for each address; other addresses are dialed directly
	Insecure        bool              // allows addresses other than loopback without authentication
	Job             string            // the name of a lease to hold; empty for none
	Contended       []string          // the names of leases to hold briefly and repeatedly
	TTL             time.Duration     // the TTL of all these leases
	Bolt            bool              // the log store is raft-boltdb
	Page            string            // the address of the status page; empty for none
	MaxFileSize     uint64            // the maximum file size in bytes; 0 for no limit
}

// report is one line that a node process writes.
type report struct {
	What  string // ready, acquired, renewed or lost; from contend: holds, lost in a freeze, good after a freeze
	Name  string `json:",omitempty"`
	Token uint64 `json:",omitempty"`
	Owner string `json:",omitempty"`
	// Sent is when the acquire or renewal was sent, as Unix nanoseconds. All
	// processes are on one machine.
	Sent int64 `json:",omitempty"`
	// At is when a holder checked its grant, on a clock that all processes share.
	At   time.Duration `json:",omitempty"`
	Text string        `json:",omitempty"`
}

func TestMain(m *testing.M) {
	process.RunIfChild(nodeEnv, runNode)
	_ = flag.Set("test.parallel", "2")                             // most tests only wait for processes
	os.Setenv("GORACE", "atexit_sleep_ms=10 "+os.Getenv("GORACE")) // otherwise each process takes a second to exit
	goleak.VerifyTestMain(m)
}

// runNode is the main function of a node process. It shuts down gracefully when its standard input is closed.
func runNode(p nodeSpec) error {
	if err := limitFileSize(p.MaxFileSize); err != nil {
		return err
	}
	machine := host.Machine(p.Dir)
	if p.Routes != nil {
		machine.Network = routedNetwork{machine.Network, p.Routes}
	}
	cfg := raftlease.Config{ID: p.ID, Dir: p.Dir, Listen: p.Listen, Cluster: raftlease.Founders(slices.Collect(maps.Values(p.Peers))...), Insecure: p.Insecure}
	if p.Bolt {
		cfg.LogStore = boltstore.New()
	}
	n, err := hosted.Open(cfg, machine)
	if err != nil {
		return err
	}
	if p.Page != "" {
		l, err := net.Listen("tcp", p.Page)
		if err != nil {
			return err
		}
		go func() { _ = http.Serve(l, n.StatusPage()) }() // ends with the process
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	if err := n.Ready(ctx); err != nil {
		return err
	}
	out := json.NewEncoder(os.Stdout)
	if err := out.Encode(report{What: "ready", Owner: n.Owner()}); err != nil {
		return err
	}
	if p.Job != "" {
		holdLease(ctx, n, p, out)
	}
	contendForLeases(ctx, n, p, out)
	select {
	case <-ctx.Done():
	case <-n.Done():
	}
	return n.Close()
}

// holdLease acquires the lease and renews it for as long as it can.
func holdLease(ctx context.Context, n *raftlease.Node, p nodeSpec, out *json.Encoder) {
	sent := time.Now()
	g, err := n.AcquireWait(ctx, p.Job, n.Owner(), p.TTL)
	if err != nil {
		_ = out.Encode(report{What: "lost", Text: err.Error()})
		return
	}
	_ = out.Encode(report{What: "acquired", Token: g.Token, Owner: g.Owner, Sent: sent.UnixNano()})
	tick := time.NewTicker(p.TTL / 10)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		// G4: the holder must not rely on the grant past its deadline, whatever the store responds.
		if err := g.Check(); err != nil {
			_ = out.Encode(report{What: "lost", Token: g.Token, Text: err.Error()})
			return
		}
		sent := time.Now()
		next, err := n.Renew(ctx, lease.Grant{Name: g.Name, Owner: g.Owner, Token: g.Token}, p.TTL)
		if err != nil {
			_ = out.Encode(report{What: "lost", Token: g.Token, Text: err.Error()})
			return
		}
		g = next
		_ = out.Encode(report{What: "renewed", Token: g.Token, Owner: g.Owner, Sent: sent.UnixNano()})
	}
}
