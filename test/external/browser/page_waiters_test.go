package browser

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/raftlease/raftlease/lease"
)

// numbered returns n names, from a format with one verb for the number.
func numbered(format string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf(format, i))
	}
	return names
}

// queueingStore is a node or a client.
type queueingStore interface {
	AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error)
	Waiters(ctx context.Context, name string) ([]lease.Waiting, error)
}

// addWaiters queues the owners in order. They wait until the test ends, or until leave is called.
func addWaiters(t testing.TB, s queueingStore, name string, owners ...string) (leave func()) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	var waiters sync.WaitGroup
	t.Cleanup(waiters.Wait)
	for _, owner := range owners {
		waiters.Go(func() { _, _ = s.AcquireWait(ctx, name, owner, time.Hour) })
		eventually(t, owner+" waits", func() bool {
			waiting, _ := s.Waiters(ctx, name)
			return len(waiting) > 0 && waiting[len(waiting)-1].Owner == owner
		})
	}
	return leave
}

// openLease opens the panel of a lease.
func (b tab) openLease(name string) {
	b.Helper()
	b.eval(fmt.Sprintf("location.hash = new URLSearchParams({lease: %q})", name))
	b.awaitText("#side h2", name)
}

// A follower's page counts and searches the waiters that the leader's view does not list. Without a quorum, it claims to know
// neither holders nor waiters.
func TestPage_ALongQueueAndAnOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	c := startCluster(t, pods...)
	follower := pods[0]
	if c.leader() == follower {
		follower = pods[1]
	}
	for _, name := range []string{"busy", "quiet"} {
		_, err := c.client.Acquire(t.Context(), name, "holder/1", time.Hour)
		check(t, err)
	}
	addWaiters(t, c.client, "busy", numbered("waiter-%02d", 39)...)
	b := openTab(t, "http://"+c.pageAddrs[follower], 1440, 900)
	b.awaitText("#r0 .wt", "waiter-00 +38")
	leave := addWaiters(t, c.client, "busy", "Zoë/1")
	b.awaitText("#r0 .wt", "waiter-00 +39")
	b.do(chromedp.Reload()) // the count is also in the first message
	b.awaitText("#r0 .wt", "waiter-00 +39")
	b.openLease("busy")
	b.awaitText("#side", "Waiters (40)", "16 waiter-15", "and 24 more", "raftlease waiters busy", "raftlease handover --to waiter-00 busy")
	b.awaitText("#side", "only when the holder releases it", "gets SIGTERM")
	b.saveScreenshot("long-queue")

	for _, search := range []struct{ query, owner, place string }{
		{"waiter-03", "waiter-03", "4"}, {"busy waiter-24", "waiter-24", "25"}, {"zoe", "Zoë/1", "40"},
	} {
		b.pressKeys("/" + kb.Escape)
		b.awaitText("#rows", "quiet")
		b.pressKeys("/" + search.query)
		b.awaitText("#rows .row:only-child", "busy")
		b.awaitElement("#unsearched:empty")
		b.awaitText("#r0 .wt", search.owner+" #"+search.place)
		b.awaitText("#side", search.owner+" at place "+search.place)
		b.saveScreenshot("waiter-at-" + search.place)
	}
	leave()
	b.awaitText("#empty", "No lease matches zoe")
	b.pressKeys(kb.Escape)

	// A narrow window shows the latest event in a bar, also beside the panel of a lease.
	b.resize(1200, 900)
	others := slices.DeleteFunc(slices.Clone(pods), func(id string) bool { return id == follower })
	c.nodes.Kill(others...)
	b.awaitText("#last", "went down")
	b.resize(1440, 900)
	b.awaitText("#rows .row", "busy unknown", "quiet unknown")
	b.awaitText("#side", "Holder unknown", "Last known grant Holder holder/1", "Waiters Unknown.")
	b.wantNoText("#rows, #sets", "holder/1", "waiter")
	b.wantNoText("#side, header", "waiter-", "handover", "left", "jobs")
	b.saveScreenshot("leases-without-quorum")
	b.eval("location.hash = 'only=waited'")
	b.awaitText("#sets", "With waiters unknown")
	b.awaitText("#empty", "The waiters are unknown until there is a leader")
	b.saveScreenshot("waiters-without-quorum")

	for _, id := range others {
		c.start(id)
	}
	b.awaitText("#sets", "With waiters 1")
	b.awaitText("#rows .row", "busy holder/1", "+38")
}

func TestPage_EveryPermitShowsTheQueueOfItsSemaphore(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	permits := []string{"import/slot/1", "import/slot/2", "import/slot/3"}
	for _, name := range append(permits, "parking/slot/1", "parking/slot/2") { // the last two are plain leases
		acquire(t, n, name, "holder/1")
	}
	addWaiters(t, n, "parking/slot/1", "car/1")
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	var callers sync.WaitGroup
	t.Cleanup(callers.Wait)
	for i, owner := range numbered("caller/%d", 5) {
		job := lease.Job{Name: "import", Slots: 3, Owner: owner, TTL: time.Minute + time.Duration(i)*time.Second} // callers with one TTL would share a queue
		callers.Go(func() { _ = lease.Run(ctx, n, job, func(context.Context, lease.Grant) error { return nil }) })
	}
	b := openTab(t, url, 1440, 900)
	for i, name := range permits {
		b.awaitText(fmt.Sprint("#r", i), name, "caller/", "+4")
		b.openLease(name)
		b.awaitText("#side", "Waiters (5)", "any permit", "caller/0", "caller/4")
		b.wantNoText("#side", "handover")
	}
	b.saveScreenshot("semaphore")
	b.openLease("import")
	b.awaitText("#side", "3 permits held", "slot/1 holder/1", "slot/3 holder/1", "Waiters (5)", "caller/4")
	b.wantNoText("#side", "free", "Free", "handover")
	b.saveScreenshot("semaphore-by-name")
	b.eval(`document.querySelector('#side [data-lease="import/slot/2"]').click()`)
	b.awaitText("#side h2", "import/slot/2")
	b.awaitText("#sets", "With waiters 4")
	b.pressKeys("/caller/3")
	b.awaitText("#sets", "3 of 5")
	b.awaitText("#r2 .wt", "caller/3 #")
	b.pressKeys(kb.Escape)

	b.openLease("parking/slot/2")
	b.awaitText("#side", "No waiters.")
	b.wantNoText("#side", "handover")

	// The only suggested command works.
	b.openLease("parking/slot/1")
	words := strings.Fields(b.awaitText("#side code", "raftlease handover"))
	holder, err := n.Acquire(t.Context(), "parking/slot/1", "holder/1", time.Hour)
	check(t, err)
	handover := exec.CommandContext(t.Context(), commandPath(t), append(words[1:], "--addr", n.Status().Address)...)
	check(t, handover.Start())
	b.awaitText("#side", "requested to car/1")
	check(t, n.Release(t.Context(), holder))
	check(t, handover.Wait())

	leave()
	b.awaitValue("document.querySelectorAll('#rows .wt:empty').length", "5")

	// A job that is held in shards is not free either.
	acquire(t, n, "orders/shard/eu", "holder/2")
	b.openLease("orders")
	b.awaitText("#side", "1 shard held", "shard/eu holder/2")
}
