package hostile

import (
	"fmt"
	"strings"
	"testing"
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
