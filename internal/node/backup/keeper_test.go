package backup

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/testkit/golden"
)

var (
	testKeys = [][keySize]byte{{1}, {2}}
	savedAt  = time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)
)

// savedCheckpoint returns the saved data of a server whose log grants the lease "job" and stores "checkpoint" under it.
// The server has applied neither entry.
func savedCheckpoint(t *testing.T) string {
	t.Helper()
	store, err := raftstore.Open(raftstore.Directory(t.TempDir()), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	id := store.Identity()
	id.Cluster = "cluster"
	if err := store.SetIdentity(id); err != nil {
		t.Fatal(err)
	}
	for i, command := range []state.Command{
		{Kind: state.KindAcquire, Name: "job", Owner: "a", TTL: time.Minute},
		{Kind: state.KindPut, Name: "job", Token: 1, Data: []byte("checkpoint")},
	} {
		entry := state.EncodeEntry(state.Entry{Term: 1, Commands: []state.Command{command}})
		if err := store.Logs.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Type: raft.LogCommand, Data: entry}); err != nil {
			t.Fatal(err)
		}
	}
	k := Keeper{Store: store, State: state.New("cluster").Snapshot, Keys: func() [][keySize]byte { return testKeys }}
	saved, err := k.Save("origin", savedAt)
	if err != nil || saved.NextToken != 2 {
		t.Fatalf("next token %d, error %v; want 2", saved.NextToken, err)
	}
	return saved.Text
}

func TestGolden_SavedData(t *testing.T) {
	current := savedCheckpoint(t)
	for _, saved := range []string{current, string(golden.File(t, "saved-data.txt", []byte(current)))} {
		for _, key := range testKeys {
			b, err := readSaved(saved, [][keySize]byte{{3}, key}, "origin")
			if err != nil {
				t.Fatal(err)
			}
			if l, _ := b.State.Get("job"); string(l.Data) != "checkpoint" || l.DataToken != 1 || b.State.Live() != 0 || !b.Saved.Equal(savedAt) {
				t.Errorf("got %+v, saved at %v; want the data without its grant", l, b.Saved)
			}
		}
	}
}

func TestSavedData_OpensOnlyUnchangedAndForItsService(t *testing.T) {
	saved := savedCheckpoint(t)
	if _, err := readSaved(saved, testKeys, "another origin"); err == nil || !strings.Contains(err.Error(), "another service") {
		t.Errorf("another origin: %v", err)
	}
	if _, err := readSaved(saved, [][keySize]byte{{3}}, "origin"); err == nil || !strings.Contains(err.Error(), "secret") {
		t.Errorf("another key: %v", err)
	}
	if _, err := readSaved("not base64!", testKeys, "origin"); err == nil {
		t.Error("text that is not base64 opens")
	}
	sealed, _ := base64.StdEncoding.DecodeString(saved)
	if bytes.Contains(sealed, []byte{0x1f, 0x8b, 8, 0, 0, 0, 0, 0}) {
		t.Error("the gzip header is in clear text")
	}
	for i := range sealed {
		changed := slices.Clone(sealed)
		changed[i] ^= 1
		// The other key's copy of the content key is not needed, so a change in it is harmless.
		unused := i >= sealHeaderSize+wrappedKeySize && i < sealHeaderSize+2*wrappedKeySize
		if _, err := unseal(changed, testKeys[:1], "origin"); (err == nil) != unused {
			t.Errorf("after a change of byte %d: %v", i, err)
		}
		if _, err := unseal(sealed[:i], testKeys, "origin"); err == nil {
			t.Errorf("the first %d bytes open", i)
		}
	}
}
