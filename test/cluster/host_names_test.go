//go:build unix

package cluster

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
)

// testHostNames lists the founders by host name, so each node must recognize one name in the list as its own. Members
// keep their host names after a restart and after a lost disk. A client needs the host name of only one member.
func testHostNames(t *testing.T, b *binaryCluster) {
	t.Parallel()
	named := strings.NewReplacer("127.0.0.1", "localhost").Replace
	b.Setting = named(b.Setting)
	ids := slices.Sorted(maps.Keys(b.Addrs))
	haveNames := func() {
		t.Helper()
		b.awaitVoters(ids...)
		for _, id := range ids {
			var s client.Status
			eventually(t, "node "+id+" knows all members by name", func() bool {
				var err error
				s, err = b.client.Status(testContext(t), b.Addrs[id])
				return err == nil && !slices.ContainsFunc(s.Members, func(m client.Member) bool { return m.Address != named(b.Addrs[m.ID]) })
			}, func() { t.Logf("its members: %+v", s.Members) })
		}
	}
	b.startAndAwaitJoin(ids...)
	haveNames()
	cl, err := client.Dial(named(b.Addrs["a"]))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	kept, err := cl.Acquire(testContext(t), "kept", "the test", time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	b.Stop("b")
	b.startAndAwaitJoin("b")
	b.Stop("a")
	b.Wipe("a")
	b.startAndAwaitJoin("a")
	haveNames()
	if _, err := cl.Renew(testContext(t), kept, time.Hour); err != nil {
		t.Error(err)
	}
}
