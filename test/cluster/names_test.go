package cluster

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
)

// withNames has founders that are listed by host name, so that one name of the list leads each node to itself.
// Names stay names, also after a restart and a lost disk, and one of them is enough for a client.
func withNames(t *testing.T, b *binaries) {
	t.Parallel()
	named := strings.NewReplacer("127.0.0.1", "localhost").Replace
	b.cluster = named(b.cluster)
	ids := slices.Sorted(maps.Keys(b.peers))
	haveNames := func() {
		t.Helper()
		b.settled(ids...)
		for _, id := range ids {
			var s client.Status
			eventually(t, "node "+id+" knows all members by name", func() bool {
				var err error
				s, err = b.cl.Status(testContext(t), b.peers[id])
				return err == nil && !slices.ContainsFunc(s.Members, func(m client.Member) bool { return m.Address != named(b.peers[m.ID]) })
			}, func() { t.Logf("it knows %+v", s.Members) })
		}
	}
	b.join(ids...)
	haveNames()
	cl, err := client.Dial(named(b.peers["a"]))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	kept, err := cl.Acquire(testContext(t), "kept", "the test", time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	b.stop("b")
	b.join("b")
	b.stop("a")
	if err := os.RemoveAll(b.dirOf("a")); err != nil {
		t.Fatal(err)
	}
	b.join("a")
	haveNames()
	if _, err := cl.Renew(testContext(t), kept, time.Hour); err != nil {
		t.Error(err)
	}
}
