package hostile

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/test/loopback"
)

// Greetings that say that members are elsewhere now, with disks that are none, and addresses at
// which nobody is; and changes of members that there are not.
func strangers(t testing.TB, c *cluster, to *node, size int) {
	hello := func(disk, address string, incarnation uint64) {
		post(to, "PeerService/Hello", nil, strings.NewReader(fmt.Sprintf(
			`{"clusterId":%q,"from":{"disk":%q,"id":"zz","address":%q,"incarnation":%d,"committed":%d,"leaving":true}}`,
			c.id, disk, address, incarnation, uint64(1)<<62)))
	}
	for _, n := range c.nodes {
		hello(n.disk, "127.0.0.1:1", 1<<62)
	}
	for i := range size {
		hello(fmt.Sprint("disk ", i), fmt.Sprintf("127.0.%d.%d:1", i/250, i%250+1), 1)
		post(to, "ClusterService/RemoveMember", nil, strings.NewReader(fmt.Sprintf(`{"id":"n%d"}`, i)))
	}
}

// Nodes join, and are removed through a member, size changes of the configuration in all.
func churn(t testing.TB, c *cluster, to *node, size int) {
	cl, err := client.Dial(to.addr)
	must(t, err)
	defer cl.Close()
	for left := size / 2; left > 0; left -= guests {
		var come []*node
		for i := range min(left, guests) {
			n := &node{id: fmt.Sprint("guest-", to.id, left-i), addr: loopback.Addr(t)}
			c.run(n, proof{})
			come = append(come, n)
			c.eventually("a node has started", func() bool { return c.status(n).ID != "" })
		}
		c.eventually("they have joined", func() bool { return len(c.status(to).Members) == len(c.nodes)+len(come) })
		for _, n := range come {
			n.kill()
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			err := cl.RemoveMember(ctx, n.id)
			cancel()
			must(t, err)
		}
		c.eventually("they are out", func() bool { return len(c.status(to).Members) == len(c.nodes) })
	}
}

// guests is how many of those nodes run at a time.
const guests = 10
