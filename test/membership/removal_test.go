package raftlease

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/transport/memnet"
)

// A node says that it has come to join, and is removed while that round of greetings waits for somebody
// else. Its answer must not bring it back.
func TestNode_RemovedDuringARoundOfGreetings(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		leader := c.leader()
		calls := func(addr string) { leader.members.Greet(membership.Server{Address: addr}, leader.members.Cluster()) }
		c.network.SetLink(leader.ID(), "silent", memnet.Link{Cut: true})
		calls("silent:1")
		d := c.standby("d")
		for len(leader.members.Members()) < 4 {
			time.Sleep(100 * time.Microsecond)
		}
		time.Sleep(50 * time.Millisecond)
		for i := range 2000 { // they displace the silent one, so the removal does not wait for it
			calls(fmt.Sprint("nobody:", i))
		}
		c.network.Crash("d")
		defer c.close(d)
		if err := leader.RemoveMember(testContext(t), "d"); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(3 * time.Second); len(leader.members.Members()) != 3 {
			t.Errorf("the members are %+v", leader.members.Members())
		}
	})
}

// A new leader has not yet heard the id of a member that it is asked to remove.
func TestNode_RemovedByALeaderThatHasToAskWhoItIs(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		old, next := c.leader(), c.follower()
		for id, n := range c.nodes {
			if n != old && n != next { // so its rounds of greetings are slow
				c.network.SetLink(next.ID(), id, memnet.Link{Cut: true})
			}
		}
		time.Sleep(time.Second)
		defer c.close(c.standby("d"))
		for len(next.members.Members()) < 4 {
			time.Sleep(time.Millisecond)
		}
		if _, err := old.Transfer(testContext(t), next.ID()); err != nil {
			t.Fatal(err)
		}
		if err := old.RemoveMember(testContext(t), "d"); err != nil || len(next.members.Members()) != 3 {
			t.Errorf("got %v, and the members are %+v", err, next.members.Members())
		}
	})
}
