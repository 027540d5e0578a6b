//go:build unix

package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/lease"
)

var (
	rounds  = flag.Int("standby.rounds", 1, "how often TestReplicas goes through its events")
	testTTL = flag.Duration("standby.ttl", 3*time.Second, "the TTL in TestReplicas; a request waits for 5 s longer")
)

// event happens to a deployment. It calls moved when the holder must have changed, and leaves all replicas running.
type event struct {
	name      string
	isOrderly bool // no request may fail
	needsRaft bool
	inject    func(d *deployment, holder *replica, moved func())
}

var events = []event{
	{name: "a rolling deployment", isOrderly: true, inject: func(d *deployment, holder *replica, moved func()) {
		for _, r := range append(d.others(holder), holder) {
			d.stop(r)
			d.start(r)
			openStream(d.t, r.httpAddr) // its node has joined, and the stream must not delay a stop
		}
		moved()
	}},
	{name: "a switchover by SIGHUP", isOrderly: true, inject: func(_ *deployment, holder *replica, moved func()) {
		holder.Signal(syscall.SIGHUP)
		moved()
	}},
	{name: "a switchover by handover", isOrderly: true, needsRaft: true, inject: func(d *deployment, holder *replica, moved func()) {
		handOver(d.t, holder)
		moved()
	}},
	{name: "kill -9", inject: func(d *deployment, holder *replica, moved func()) {
		holder.Kill()
		moved()
		d.start(holder)
	}},
	{name: "a freeze", inject: func(_ *deployment, holder *replica, moved func()) {
		holder.Freeze()
		moved()
		holder.Thaw()
	}},
	{name: "a partition", inject: func(_ *deployment, holder *replica, moved func()) {
		holder.cutOff(true) // from the store only, so it still gets requests
		moved()
		holder.cutOff(false)
	}},
	{name: "a restart of all", inject: func(d *deployment, _ *replica, _ func()) {
		d.stop(d.replicas...)
		d.start(d.replicas...)
	}},
}

// handOver does what "raftlease handover" does.
func handOver(t *testing.T, holder *replica) {
	c, err := client.Open(client.Config{Addrs: []string{holder.nodeAddr}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	eventually(t, "the lease is handed over", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), *testTTL+10*time.Second)
		defer cancel()
		waiters, _ := c.Waiters(ctx, jobName)
		i := slices.IndexFunc(waiters, func(w lease.Waiting) bool { return !strings.HasPrefix(w.Owner, holder.id) })
		if i < 0 {
			return false
		}
		_, err := c.Handover(ctx, jobName, waiters[i].Owner)
		return err == nil
	})
}

// Three processes go through all events under a steady load. With -v, the test prints the failed requests of each event.
func TestReplicas(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: real processes wait for their leases to expire")
	}
	t.Parallel()
	for _, store := range []string{"raft", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, store)
			d.start(d.replicas...)
			d.runUnderLoad(slices.DeleteFunc(slices.Repeat(events, *rounds), func(e event) bool { return e.needsRaft && store != "raft" }))
		})
	}
}

func eventsNamed(t *testing.T, names ...string) []event {
	named := slices.DeleteFunc(slices.Clone(events), func(e event) bool { return !slices.Contains(names, e.name) })
	if len(named) != len(names) {
		t.Fatalf("not all of %q are events", names)
	}
	return named
}

// runUnderLoad injects the events in turn, and then checks all requests against the logs.
func (d *deployment) runUnderLoad(events []event) {
	l := startLoad(d)
	l.awaitCalm(d.t)
	for i, e := range events {
		runEvent(d, l, e, fmt.Sprintf("event %d, %s", i+1, e.name))
	}
	requests := l.awaitCalm(d.t)
	executions, _ := d.readLogs()
	checkSafety(d.t, requests, executions)
}

func runEvent(d *deployment, l *load, e event, label string) {
	_, lossesBefore := d.readLogs()
	var holder *replica
	var forwardedStream io.Reader
	eventually(d.t, "a stream is open to the holder", func() bool {
		holder = d.awaitActive(d.replicas)
		forwardedStream, _ = openStream(d.t, d.others(holder)[0].httpAddr)
		return probe(holder.httpAddr, "/active") // on a busy machine, the lease can move by itself
	})
	streamEnded := make(chan struct{}, 1)
	go func() {
		_, _ = io.Copy(io.Discard, forwardedStream) // the test's cleanup closes it
		streamEnded <- struct{}{}
	}()

	l.label(label)
	e.inject(d, holder, func() {
		eventually(d.t, label+": the forwarded stream has ended", func() bool { return len(streamEnded) > 0 })
		if e.isOrderly {
			d.awaitActive(d.replicas)
		} else {
			d.awaitActive(d.others(holder))
		}
	})
	l.awaitCalm(d.t)
	l.label("")
	requests := slices.DeleteFunc(l.awaitCalm(d.t), func(r request) bool { return r.event != label })

	var failed []request
	var longest time.Duration
	for _, r := range requests {
		longest = max(longest, r.ended.Sub(r.began))
		if !r.succeeded() {
			failed = append(failed, r)
		}
	}
	d.t.Logf("%-36s %3d of %3d requests failed, and the longest took %.1f s", label+":", len(failed), len(requests), longest.Seconds())
	executions, losses := d.readLogs()
	// The kernel resets a connection that a replica has had no CPU time to accept before it closes its
	// listener. Only a proxy without health checks still connects at that time.
	wasNotAccepted := d.proxyAddr != "" && len(failed) == 1 && executions[failed[0].customer] == 0
	switch {
	case !e.isOrderly:
	case len(failed) > 0 && (losses > lossesBefore || longest > time.Second || wasNotAccepted): // the machine has stalled
		timing.Errorf(d.t, "%s: requests failed: %v", label, failed)
	case len(failed) > 0:
		d.t.Errorf("%s: requests failed: %v", label, failed)
	case probe(holder.httpAddr, "/active"): // the standbys were too slow to take their turn
		timing.Errorf(d.t, "%s: %s is still active", label, holder.id)
	}
}
