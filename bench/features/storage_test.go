package features

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

var storageFeatures = []feature{
	withSnapshot("snapshot-save", func(t *target, _ io.Reader) error { return t.nodes[0].SaveSnapshot(t.ctx, io.Discard) }),
	withSnapshot("snapshot-inspect", func(_ *target, r io.Reader) error { return errorOf(raftlease.InspectSnapshot(r)) }),
	withSnapshot("snapshot-restore", func(t *target, r io.Reader) error {
		return errorOf(raftlease.RestoreSnapshot(t.TempDir(), r, time.Hour))
	}),
	{"export", "released rows", from(100), sqlStores, func(t *target, size int) operation {
		t.leaveReleased(size)
		return timed(func() { t.must(errorOf(t.store.(*sqlstore.Store).Export(t.ctx))) })
	}},
	{"import", "records", from(50), sqlStores, func(t *target, size int) operation {
		contents := sqlstore.Contents{NextToken: 2}
		for i := range size {
			contents.Records = append(contents.Records, lease.Record{Name: fmt.Sprintf("key/%05d", i), Data: make([]byte, 650), DataToken: 1})
		}
		return func() time.Duration {
			table := t.openTable()
			defer table.Close()
			return timed(func() { t.must(table.Import(t.ctx, contents, time.Millisecond)) })()
		}
	}},
	{"cluster-start", "nodes", []int{1, 3, 5}, []string{viaLibrary}, func(t *target, size int) operation {
		return func() time.Duration {
			began := time.Now()
			defer closeAll(t.openNodes(size))
			return time.Since(began)
		}
	}},
	{"close-leader", "nodes", []int{1, 3, 5}, []string{viaLibrary}, closeNode(0)},
	{"close-follower", "nodes", []int{3, 5}, []string{viaLibrary}, closeNode(1)},
}

func withSnapshot(name string, f func(t *target, backup io.Reader) error) feature {
	return feature{name, "leases", from(100), []string{viaNode}, func(t *target, size int) operation {
		t.hold("key/", size)
		var backup bytes.Buffer
		t.must(t.nodes[0].SaveSnapshot(t.ctx, &backup))
		return timed(func() { t.must(f(t, bytes.NewReader(backup.Bytes()))) })
	}}
}

func closeNode(index int) func(*target, int) operation {
	return func(t *target, size int) operation {
		return func() time.Duration {
			nodes := t.openNodes(size)
			defer closeAll(nodes)
			return timed(func() { t.must(nodes[index].Close()) })()
		}
	}
}
