//go:build unix

package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

// G5: the leader's disk fills up. The leader stops and another node takes over. All acknowledged data survives, and the
// former leader has that data after its restart.
func TestProcesses_DiskIsFull(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	c := startCluster(t, map[string]nodeSpec{"a": {MaxFileSize: 1 << 20}}, "a", "b", "c")
	full := c.running["a"]
	makeLeader(t, c.client("b", "c"), "a")
	cl := c.client()
	kept := map[string][]byte{}
	for i := 0; ; i++ {
		name := fmt.Sprint("job ", i)
		g, err := cl.Acquire(testContext(t), name, "owner", time.Hour)
		if err != nil {
			t.Fatalf("acquire %q: %v", name, err)
		}
		data := bytes.Repeat([]byte{byte('a' + i%26)}, 32<<10)
		if err := cl.Put(testContext(t), g, data); err != nil {
			t.Fatalf("put %q: %v", name, err)
		}
		kept[name] = data
		if full.Exited() {
			break
		}
		if i > 1000 {
			t.Fatal("the node writes more than its limit")
		}
	}
	t.Logf("the node stopped after %d values; the last ones were committed without it", len(kept))
	delete(c.running, "a")
	c.specs["a"] = nodeSpec{} // the disk has space again
	c.startAll("a")
	makeLeader(t, c.client("b", "c"), "a")
	for name, data := range kept {
		r, err := cl.Get(testContext(t), name)
		if err != nil || r.Owner != "owner" || !bytes.Equal(r.Data, data) {
			t.Errorf("G5: %q is held by %q with %d bytes, %v; want %d bytes", name, r.Owner, len(r.Data), err, len(data))
		}
	}
}
