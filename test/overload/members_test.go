package overload

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/client"
)

// sendForgedProbes sends discovery probes that claim new addresses for the members, or have made-up server IDs and
// unused addresses. It also requests the removal of members that do not exist.
func sendForgedProbes(t testing.TB, c *cluster, to *node, size int) {
	hello := func(serverID, address string, incarnation uint64) {
		post(to, "PeerService/Hello", nil, strings.NewReader(fmt.Sprintf(
			`{"clusterId":%q,"from":{"disk":%q,"id":"zz","address":%q,"incarnation":%d,"committed":%d,"leaving":true}}`,
			c.id, serverID, address, incarnation, uint64(1)<<62)))
	}
	for _, n := range c.nodes {
		hello(n.serverID, "127.0.0.1:1", 1<<62)
	}
	for i := range size {
		hello(fmt.Sprint("disk ", i), fmt.Sprintf("127.0.%d.%d:1", i/250, i%250+1), 1)
		post(to, "ClusterService/RemoveMember", nil, strings.NewReader(fmt.Sprintf(`{"id":"n%d"}`, i)))
	}
}

// addAndRemoveMembers starts extra nodes, which join the cluster, and then removes them through the member to. It makes
// size configuration changes in total.
func addAndRemoveMembers(t testing.TB, c *cluster, to *node, size int) {
	cl, err := client.Dial(to.addr)
	must(t, err)
	defer cl.Close()
	for left := size / 2; left > 0; left -= maxExtraNodes {
		var joined []*node
		for i := range min(left, maxExtraNodes) {
			n := c.startExtraNode(fmt.Sprint("guest-", to.id, left-i))
			joined = append(joined, n)
			c.eventually("a node has started", func() bool { return c.status(n).ID != "" })
		}
		c.eventually("the nodes have joined", func() bool { return len(c.status(to).Members) == len(c.nodes)+len(joined) })
		for _, n := range joined {
			n.Kill()
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			err := cl.RemoveMember(ctx, n.id)
			cancel()
			must(t, err)
		}
		c.eventually("the nodes are removed", func() bool { return len(c.status(to).Members) == len(c.nodes) })
	}
}

// maxExtraNodes is the number of extra nodes that addAndRemoveMembers runs at a time.
const maxExtraNodes = 10
