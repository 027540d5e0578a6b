package node

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// Case 17: Close waits for jobs, and their leases are released only after they have returned.
func TestNode_CloseDrainsJobs(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Follower()
		started, asked, finish := make(chan struct{}), make(chan struct{}), make(chan struct{})
		result := make(chan error, 1)
		go func() {
			result <- lease.Run(context.Background(), n, lease.Job{Name: "job", TTL: nodetest.TTL, Require: lease.Exclusive},
				func(ctx context.Context, _ lease.Grant) error {
					close(started)
					<-ctx.Done()
					if !errors.Is(context.Cause(ctx), lease.ErrClosed) {
						t.Errorf("cause %v, want %v", context.Cause(ctx), lease.ErrClosed)
					}
					close(asked)
					<-finish
					return nil
				})
		}()
		<-started
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		<-asked
		if _, err := c.Leader().Acquire(nodetest.Context(t), "job", "another", nodetest.TTL); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("acquire while the job stops: %v, want %v", err, lease.ErrHeld)
		}
		select {
		case err := <-closed:
			t.Fatalf("closed before the job has returned: %v", err)
		default:
		}
		close(finish)
		if err := <-closed; err != nil {
			t.Error(err)
		}
		<-result
		delete(c.Nodes, n.ID())
		nodetest.Acquire(t, c.Leader(), "job", "another") // the lease was released, so there is no wait for its TTL
	})
}

// Close does not wait for idle connections.
func TestNode_CloseOfAnIdleFollower(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		fastest := time.Hour
		for range 5 { // take the fastest of several attempts, because a busy machine may delay some
			n := c.Follower()
			begun := time.Now()
			nodetest.Eventually(t, "all connections are idle", func() bool { return time.Since(begun) > 1100*time.Millisecond })
			begun = time.Now()
			if err := n.Close(); err != nil {
				t.Error(err)
			}
			fastest = min(fastest, time.Since(begun))
			c.Start(n.ID())
			c.Ready()
			if fastest < 500*time.Millisecond {
				return
			}
		}
		t.Errorf("took %v and more, want half a second at most", fastest)
	})
}

func TestNode_CloseDoesNotWaitForEver(t *testing.T) {
	n, err := raftlease.Open(raftlease.Config{ID: "a", Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: raftlease.Alone(), DrainTimeout: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	drain, release := n.Hold()
	defer release()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	<-drain.Done()
	again, releaseAgain := n.Hold()
	<-again.Done() // already canceled
	releaseAgain()
	releaseAgain() // a second call is harmless
}

func TestNode_CloseIsIdempotentAndEndsCalls(t *testing.T) {
	n := nodetest.OpenOne(t, lease.Limits{})
	nodetest.Acquire(t, n, "job", "owner")
	waiting := make(chan error, 1)
	go func() {
		_, err := n.AcquireWait(context.Background(), "job", "another", nodetest.TTL)
		waiting <- err
	}()
	watching := make(chan error, 1)
	go func() { watching <- n.Watch(context.Background(), "", 0, func(lease.Event) error { return nil }) }()
	nodetest.Eventually(t, "both calls are in flight", func() bool { return n.Status().Leases == 1 })
	for range 2 {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
	for what, c := range map[string]chan error{"wait": waiting, "watch": watching} {
		if err := <-c; !errors.Is(err, lease.ErrClosed) {
			t.Errorf("%s: %v, want %v", what, err, lease.ErrClosed)
		}
	}
	if _, err := n.Get(context.Background(), "job"); !errors.Is(err, lease.ErrClosed) {
		t.Errorf("get: %v, want %v", err, lease.ErrClosed)
	}
	if s := n.Status(); s.State != "stopping" {
		t.Errorf("state %q, want %q", s.State, "stopping")
	}
	if n.Err() != nil {
		t.Errorf("stopped by itself: %v", n.Err())
	}
}

// Close waits for the goroutine that fails the calls in flight, however many there are.
func TestNode_CloseWaitsForTheEndOfCalls(t *testing.T) {
	nodetest.InMemory(t, []string{"a"}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		nodetest.Acquire(t, n, "job", "holder")
		task, ended := async.New(t.Context()), make(chan time.Time, 1)
		wait := granter.Request{Verb: granter.Acquire, Name: "job", Owner: "next", TTL: nodetest.TTL, Wait: true}
		nodetest.Parts(n).Replica.Start(task, wait, replica.Local, func(replica.Result, error) {
			time.Sleep(2 * time.Second) // simulates thousands of other calls
			ended <- time.Now()
		})
		synctest.Wait()
		nodetest.Parts(n).Cancel(lease.ErrClosed) // cancel first, so that the call does not fail because the term ends
		synctest.Wait()
		err := n.Close()
		if closed := time.Now(); err != nil || closed.Before(<-ended) {
			t.Errorf("Close returned %v before the call had ended", err)
		}
	})
}

// While Close waits for clients to read their last responses, new connections are refused at once, without a wasted
// handshake.
func TestNode_ClosesItsPortFirst(t *testing.T) {
	nodetest.InMemory(t, []string{"a"}, func(t *testing.T, c *nodetest.Cluster) {
		n, host := c.Start("a"), c.Network.Host("client")
		lingering, err := host.Dial(t.Context(), nodetest.Parts(n).Listen)
		if err != nil {
			t.Fatal(err)
		}
		defer lingering.Close()
		// HTTP/2: the preface, SETTINGS, and a request whose response is never read.
		_, _ = lingering.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00" + "\x00\x00\x06\x01\x05\x00\x00\x00\x01\x82\x86\x84\x01\x01x"))
		time.Sleep(10 * time.Millisecond)
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		time.Sleep(50 * time.Millisecond) // the server waits for at least 100 ms, so looking at that moment would be a race
		if conn, err := host.Dial(t.Context(), nodetest.Parts(n).Listen); err == nil {
			conn.Close()
			t.Error("the port is still open")
		}
		if len(closed) > 0 {
			t.Error("Close has not waited for the connection")
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
