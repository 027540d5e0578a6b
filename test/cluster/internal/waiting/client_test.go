package waiting

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

// A wait that runs out says nothing against the member. The time of a call shows which member the client uses.
func TestClient_StaysAtItsMemberAfterAWait(t *testing.T) {
	for _, r := range []route{clientOfLeader, clientOfFollower} {
		t.Run(r.name, func(t *testing.T) {
			withCluster(t, time.Millisecond, time.Millisecond, func(c *distantCluster) {
				c.setLink(clientHost, c.nodes[r.node].ID(), memnet.Link{})
				store := c.openStore(r)
				c.acquire(store, "order")
				timeAcquires := func() time.Duration {
					time.Sleep(200 * time.Millisecond)
					shortest := time.Hour
					for range 5 {
						began := time.Now()
						c.acquire(store, fmt.Sprint(began.UnixNano()))
						shortest = min(shortest, time.Since(began))
					}
					return shortest
				}
				want := timeAcquires()
				for maxWait := 100 * time.Millisecond; maxWait < 1500*time.Millisecond; maxWait += 70 * time.Millisecond {
					if _, err := lease.Lock(c.Context(), store, orderJob(maxWait)); !errors.Is(err, lease.ErrHeld) {
						c.Fatalf("got %v, want ErrHeld", err)
					}
					if got := timeAcquires(); got != want {
						c.Fatalf("after a wait of %v, an acquire takes %v instead of %v", maxWait, got, want)
					}
				}
			})
		})
	}
}

// A client whose waits keep running out still leaves a member that fails.
func TestClient_LeavesAFailedMemberAfterAWait(t *testing.T) {
	cut := memnet.Link{Cut: true}
	for name, fail := range map[string]func(*distantCluster){
		"closed":              func(c *distantCluster) { c.nodes[1].Close() },
		"cut from the client": func(c *distantCluster) { c.setLink(c.nodes[1].ID(), clientHost, cut) },
		"cut from its peers": func(c *distantCluster) {
			c.setLink(c.nodes[1].ID(), c.nodes[0].ID(), cut)
			c.setLink(c.nodes[1].ID(), c.nodes[2].ID(), cut)
		},
	} {
		for _, after := range []time.Duration{300 * time.Millisecond, 400 * time.Millisecond} { // in the first attempt, and in the second
			t.Run(fmt.Sprint(name, " after ", after), func(t *testing.T) {
				withCluster(t, 0, time.Millisecond, func(c *distantCluster) {
					store, g := c.openStore(clientOfFollower), c.acquire(c.nodes[0], "order")
					freed := time.Now().Add(700 * time.Millisecond)
					time.AfterFunc(time.Until(freed), func() { c.nodes[0].Release(c.Context(), g) })
					time.AfterFunc(after, func() { fail(c) })
					for lease.Run(c.Context(), store, orderJob(500*time.Millisecond), workFor(0)) != nil {
						if time.Since(freed) > 5*time.Second {
							c.Error("not served within 5s of the release")
							return
						}
					}
				})
			})
		}
	}
}
