package raftshim

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// raft.BootstrapCluster stores the term before the configuration, so a crash can leave a term without a configuration.
func TestBootstrap_ResumesAfterACrash(t *testing.T) {
	store, err := raftstore.Open(&memoryDisk{}, raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if err := store.Stable.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		t.Fatal(err)
	}
	_, inmem := raft.NewInmemTransport("a")
	for range 2 {
		if err := Bootstrap(raftConfig(), store, inmem, voters("a", "b", "c")); err != nil {
			t.Fatal(err)
		}
		if last, err := store.Logs.LastIndex(); last != 1 || err != nil {
			t.Errorf("the log ends at %d (%v), want only the first configuration", last, err)
		}
	}
}
