package clients

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/relay"
)

// manyHolder is a process that competes for many leases. It reaches each member through a relay.
type manyHolder struct {
	testing.TB
	process     *process.Dialog
	connections atomic.Int64 // that the relays have accepted
	member      atomic.Value // the ID of the member to which it has connected last
}

// holderState is the report of a manyHolder.
type holderState struct {
	Held, Lost int
	CPU        float64 // seconds since it began to acquire
}

// startManyHolder runs a program that takes the arguments of python/many.py. c must have a secret.
func startManyHolder(c *cluster, program []string, leases int, ttl time.Duration) *manyHolder {
	c.Helper()
	h := &manyHolder{TB: c.TB}
	var addrs []string
	for id, member := range c.nodes.Addrs {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			c.Fatal(err)
		}
		dial := func(ctx context.Context) (net.Conn, error) {
			h.connections.Add(1)
			h.member.Store(id)
			return new(net.Dialer).DialContext(ctx, "tcp", member)
		}
		c.Cleanup(relay.Start(ln, dial, new(relay.Direction), new(relay.Direction)).Close)
		addrs = append(addrs, ln.Addr().String())
	}
	c.awaitHealthy()
	args := []string{strconv.Itoa(leases), fmt.Sprint(ttl.Milliseconds()), strings.Join(addrs, ","), c.credentials()[0]}
	h.process = process.StartDialog(c.TB, exec.Command(program[0], slices.Concat(program[1:], args)...))
	return h
}

func (h *manyHolder) state() (state holderState) {
	h.Helper()
	if err := h.process.Call(nil, &state); err != nil {
		h.Fatal(err)
	}
	return state
}

// checkManyLeases checks that one process keeps 1,000 leases, over a few connections, through faults of its own and of the members.
func checkManyLeases(t *testing.T, command string, program ...string) {
	const leases, ttl = 1000, 15 * time.Second
	if taskset, err := exec.LookPath("taskset"); err == nil && exec.Command(taskset, "-c", "0", "true").Run() == nil {
		program = append([]string{taskset, "-c", "0"}, program...)
	}
	c := startClusterOf(t, command, true)
	h := startManyHolder(c, program, leases, ttl)
	eventually(t, "all leases are held", func() bool { return h.state().Held == leases })
	// survive watches for a whole TTL, so a lease that is still held has been renewed after the event.
	survive := func(event string) {
		t.Helper()
		end := time.Now().Add(ttl)
		eventually(t, "a TTL has passed", func() bool {
			if state := h.state(); state.Lost > 0 || state.Held != leases {
				t.Fatalf("after %s, the process holds %d leases and has lost %d", event, state.Held, state.Lost)
			}
			return time.Now().After(end)
		})
		t.Logf("after %s: %d connections, %.1f s of CPU", event, h.connections.Load(), h.state().CPU)
	}

	// The node closes the shared connection meanwhile, and the renewals are left to the client's thread.
	if err := h.process.Call([]byte("10000"), new(holderState)); err != nil {
		t.Fatal(err)
	}
	survive("a blocked event loop")

	frozen := c.nodes.Nodes[h.member.Load().(string)]
	frozen.Freeze()
	survive("the freeze of its member")
	frozen.Thaw()
	c.awaitHealthy()

	c.killLeader()
	survive("the death of the leader")
	c.nodes.Start(c.killed)

	for _, id := range []string{"a", "b", "c"} {
		c.awaitHealthy()
		c.nodes.Stop(id)
		c.nodes.Start(id)
	}
	survive("a rolling restart")
	if got := h.connections.Load(); got >= leases {
		t.Errorf("the process has opened %d connections for %d leases", got, leases)
	}
}
