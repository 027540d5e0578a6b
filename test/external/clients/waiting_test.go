package clients

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/lease"
)

const waiterTTL = 4 * time.Second

// contest is a lease that the test holds, and for which processes wait.
type contest struct {
	*testing.T
	cluster *cluster
	store   *client.Client
	grant   lease.Grant
	calls   sync.WaitGroup // of the test's own waiter and handover
}

// startWaiter starts a process that waits at addrs, and exits after it has had the lease.
type startWaiter func(c *contest, addrs ...string) *process.Process

// checkWaiting runs a client's program, which takes the arguments of python/waiter.py.
func checkWaiting(t *testing.T, shared *cluster, interpreter, program string) {
	start := func(c *contest, addrs ...string) *process.Process {
		args := []string{program, c.grant.Name, fmt.Sprint(waiterTTL.Milliseconds()), strings.Join(addrs, ",")}
		if c.cluster.pemFile != "" {
			args = append(args, c.cluster.pemFile)
		}
		return process.Start(c, exec.Command(interpreter, args...))
	}
	command := shared.nodes.Program
	runConcurrently(t, map[string]func(t *testing.T){
		"keeps its position":     func(t *testing.T) { newContest(t, shared).checkPosition(start) },
		"gets a handover":        func(t *testing.T) { newContest(t, shared).checkHandover(start) },
		"frozen waiters":         func(t *testing.T) { newContest(t, shared).checkFrozenWaiters(start) },
		"an isolated member":     func(t *testing.T) { newContest(t, shared).checkIsolatedMember(start) },
		"a hung member":          func(t *testing.T) { newContest(t, startClusterOf(t, command, false)).checkHungMember(start) },
		"a hung member with TLS": func(t *testing.T) { newContest(t, startClusterOf(t, command, true)).checkHungMember(start) },
	})
}

// The command and the Go client wait in one request without a timeout.
func TestCommand_WaitsLongerThanItsTTL(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for several TTLs")
	}
	t.Parallel()
	shared := startCluster(t, false)
	start := func(c *contest, addrs ...string) *process.Process {
		return process.Start(c, shared.nodes.Command("run", c.grant.Name, "--ttl", waiterTTL.String(), "--addr", strings.Join(addrs, ","), "--", "true"))
	}
	runConcurrently(t, map[string]func(t *testing.T){
		"keeps its position": func(t *testing.T) { newContest(t, shared).checkPosition(start) },
		"gets a handover":    func(t *testing.T) { newContest(t, shared).checkHandover(start) },
	})
}

func (c *contest) checkPosition(start startWaiter) {
	start(c, c.cluster.nodes.AddrList()...)
	waiter := c.awaitWaiters(1)[0].Owner
	c.queueRival()
	c.awaitRivalHasWaited(2 * waiterTTL)
	c.release()
	if got, want := c.awaitRivalsTurn(), []string{waiter}; !slices.Equal(got, want) {
		c.Errorf("holders before the later waiter: got %q, want %q", got, want)
	}
}

func (c *contest) checkHandover(start startWaiter) {
	c.queueRival()
	start(c, c.cluster.nodes.AddrList()...)
	queue := c.awaitWaiters(2)
	c.calls.Go(func() {
		if _, err := c.store.Handover(c.Context(), c.grant.Name, queue[1].Owner); err != nil {
			c.Error(err)
		}
	})
	c.awaitRivalHasWaited(queue[0].Waited + 2*waiterTTL)
	c.release()
	if got, want := c.awaitRivalsTurn(), []string{queue[1].Owner}; !slices.Equal(got, want) {
		c.Errorf("holders before the earlier waiter: got %q, want %q", got, want)
	}
}

// Each grant to a frozen waiter lasts one TTL, so all others must have left the queue by the end of the first.
func (c *contest) checkFrozenWaiters(start startWaiter) {
	var waiters []*process.Process
	for range 6 {
		waiters = append(waiters, start(c, c.cluster.nodes.AddrList()...))
	}
	c.awaitWaiters(len(waiters))
	c.queueRival()
	c.awaitRivalHasWaited(waiterTTL)
	for _, p := range waiters {
		p.Freeze()
	}
	c.release()
	if got := c.awaitRivalsTurn(); len(got) > 1 {
		c.Errorf("frozen holders: got %q, want one at most", got)
	}
}

// A follower freezes just after the waiter has queued through it, which is the worst moment.
func (c *contest) checkHungMember(start startWaiter) {
	nodes := c.cluster.nodes
	leader, err := c.store.Transfer(c.Context(), "a")
	if err != nil {
		c.Fatal(err)
	}
	waiter := start(c, nodes.Addrs["b"], nodes.Addrs[leader])
	c.awaitWaiters(1)
	nodes.Nodes["b"].Freeze()
	before := c.awaitWaiters(1)[0].Waited
	frozenAt := time.Now()
	c.release()
	waiter.WantExit(0)
	// A waiter that noticed only the timeout of its second request would take half a TTL longer.
	if took := before + time.Since(frozenAt); took >= waiterTTL*3/2 {
		c.Errorf("the waiter took %v, want about its TTL of %v", took, waiterTTL)
	}
}

// A member that has lost its leader ends each request in time, but only after the next one has been sent.
func (c *contest) checkIsolatedMember(start startWaiter) {
	isolated := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, code := http.StatusConflict, "held"
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "true") { // "wait" is the only Boolean
			status, code = http.StatusServiceUnavailable, "unavailable"
			timeoutMs, _ := strconv.Atoi(r.Header.Get("Connect-Timeout-Ms"))
			select {
			case <-time.After(time.Duration(timeoutMs) * time.Millisecond * 3 / 4):
			case <-r.Context().Done():
			}
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error": {"code": %q}}`, code)
	}))
	c.Cleanup(isolated.Close)
	start(c, isolated.Listener.Addr().String(), c.cluster.nodes.AddrList()[0])
	c.awaitWaiters(1)
}

func newContest(t *testing.T, cl *cluster) *contest {
	cfg := client.Config{Addrs: cl.nodes.AddrList()}
	if cl.credentials()[0] != "" {
		cfg.Secret = strings.TrimSpace(readFile(t, cl.secretFile))
	}
	store, err := client.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c := &contest{T: t, cluster: cl, store: store}
	t.Cleanup(func() {
		c.calls.Wait()
		store.Close()
	})
	eventually(t, "the test holds the lease", func() bool {
		c.grant, err = store.Acquire(t.Context(), t.Name(), "test", time.Hour)
		return err == nil
	})
	return c
}

func (c *contest) release() {
	c.Helper()
	if err := c.store.Release(c.Context(), c.grant); err != nil {
		c.Fatal(err)
	}
}

func (c *contest) awaitQueue(what string, matches func([]lease.Waiting) bool) (queue []lease.Waiting) {
	c.Helper()
	eventually(c, what, func() bool {
		queue, _ = c.store.Waiters(c.Context(), c.grant.Name)
		return matches(queue)
	})
	return queue
}

func (c *contest) awaitWaiters(n int) []lease.Waiting {
	c.Helper()
	return c.awaitQueue(fmt.Sprint(n, " owners wait"), func(queue []lease.Waiting) bool { return len(queue) == n })
}

// queueRival adds a Go client to the queue, which keeps the lease once it has it.
func (c *contest) queueRival() {
	c.Helper()
	c.calls.Go(func() { _, _ = c.store.AcquireWait(c.Context(), c.grant.Name, "rival", time.Hour) })
	c.awaitRivalHasWaited(0)
}

func (c *contest) awaitRivalHasWaited(d time.Duration) {
	c.Helper()
	c.awaitQueue(fmt.Sprint("the rival has waited for ", d), func(queue []lease.Waiting) bool {
		return slices.ContainsFunc(queue, func(w lease.Waiting) bool { return w.Owner == "rival" && w.Waited >= d })
	})
}

// awaitRivalsTurn returns the owners that have had the lease between the test and the rival.
func (c *contest) awaitRivalsTurn() (owners []string) {
	c.Helper()
	eventually(c, "the rival has the lease", func() bool {
		holdings, _ := c.store.History(c.Context(), c.grant.Name, time.Hour)
		owners = nil
		for _, h := range holdings {
			owners = append(owners, h.Owner)
		}
		return slices.Contains(owners, "rival")
	})
	return slices.DeleteFunc(owners, func(owner string) bool { return owner == "test" || owner == "rival" })
}
