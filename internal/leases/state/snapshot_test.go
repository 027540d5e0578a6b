package state_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// goldenMachine returns a machine with every kind of record: held with data, held without data, and free with data.
func goldenMachine(t testing.TB) *state.Machine {
	t.Helper()
	m := state.New("cluster-1")
	if _, err := m.Apply(3, term, encode(goldenCommands()...)); err != nil {
		t.Fatal(err)
	}
	apply(t, m,
		acquire("held", "n/2", 10*time.Second),
		acquire("held with data", "b", time.Minute),
		put(state.Lease{Name: "held with data", Token: 6}, "more"),
	)
	return m
}

func TestSnapshot_GoldenBytes(t *testing.T) {
	m := goldenMachine(t)
	got := snapshotBytes(t, m)
	want := readGoldenFile(t, "snapshot-v3.hex", got)
	if !bytes.Equal(got, want) {
		t.Fatalf("snapshot changed: got\n%x, want\n%x", got, want)
	}
	r := restoreMachine(t, want)
	checkEqual(t, "records", r.List(""), m.List(""))
	checkEqual(t, "next token", r.NextToken(), m.NextToken())
	checkEqual(t, "index", r.Index(), m.Index())
	checkEqual(t, "live grants", r.Live(), m.Live())
	checkEqual(t, "cluster id", r.ClusterID(), "cluster-1")
	hash := m.Hash()
	checkEqual(t, "hash at the end", want[len(want)-32:], hash[:])
	checkEqual(t, "bytes", snapshotBytes(t, r), want)
}

func TestSnapshot_EmptyState(t *testing.T) {
	m := restoreMachine(t, snapshotBytes(t, state.New("")))
	if m.NextToken() != 1 || m.Index() != 0 || m.Live() != 0 || len(m.List("")) != 0 {
		t.Fatalf("got next token %d, index %d, %d live", m.NextToken(), m.Index(), m.Live())
	}
}

func TestHash_DiffersWhenAnythingDiffers(t *testing.T) {
	seen := map[[32]byte]string{}
	for name, cmds := range map[string][]state.Command{
		"nothing":       {},
		"a grant":       {acquire("job", "a", time.Second)},
		"another name":  {acquire("job2", "a", time.Second)},
		"another owner": {acquire("job", "b", time.Second)},
		"another ttl":   {acquire("job", "a", 2*time.Second)},
		"data":          {acquire("job", "a", time.Second), put(state.Lease{Name: "job", Token: 1}, "x")},
		"other data":    {acquire("job", "a", time.Second), put(state.Lease{Name: "job", Token: 1}, "y")},
		"a token used":  {acquire("job", "a", time.Second), breakLease("job")},
	} {
		m := state.New("c1")
		apply(t, m, cmds...)
		if other, ok := seen[m.Hash()]; ok {
			t.Errorf("%s and %s have the same hash", name, other)
		}
		seen[m.Hash()] = name
	}
	one, two := state.New("c1"), state.New("c2")
	if one.Hash() == two.Hash() {
		t.Error("two clusters have the same hash")
	}
	apply(t, two)
	apply(t, one)
	if seen[one.Hash()] != "nothing" {
		t.Error("two empty states at the same index have different hashes")
	}
}

func TestSnapshot_LaterAppliesDoNotChangeIt(t *testing.T) {
	m := state.New("c1")
	var first []state.Lease
	for _, name := range []string{"a", "b", "c"} {
		first = append(first, grant(t, m, name, "x"))
	}
	s := m.Snapshot()
	before := s.Hash()
	apply(t, m, acquire("a", "x", time.Hour), put(first[0], "x"), breakLease("b"), acquire("d", "x", time.Second))
	checkEqual(t, "hash", s.Hash(), before)
	checkEqual(t, "records", slices.Collect(s.All("")), first)
	checkEqual(t, "index", s.Index(), uint64(3))
	for l := range s.All("") {
		checkEqual(t, "first of an iteration that stops", l.Name, "a")
		break
	}
}

func TestRestore_RejectsAnotherCluster(t *testing.T) {
	b := snapshotBytes(t, goldenMachine(t))
	m := state.New("cluster-2")
	grant(t, m, "job", "a")
	before := m.Hash()
	err := m.Restore(bytes.NewReader(b))
	if err == nil || !strings.Contains(err.Error(), `"cluster-1"`) || !strings.Contains(err.Error(), `"cluster-2"`) {
		t.Fatalf("got %v, want an error that names both clusters", err)
	}
	checkEqual(t, "hash", m.Hash(), before)
}

func TestClusterID_TooLongPanics(t *testing.T) {
	long := strings.Repeat("x", 256)
	state.New(long[:255])
	defer func() {
		if text, _ := recover().(string); !strings.HasPrefix(text, "state.New") {
			t.Errorf("got panic %q, want one that names state.New", text)
		}
	}()
	state.New(long)
}

// failingWriter accepts bytesLeft bytes and then fails.
type failingWriter struct{ bytesLeft int }

var errDisk = errors.New("disk is full")

func (w *failingWriter) Write(p []byte) (int, error) {
	if len(p) > w.bytesLeft {
		return w.bytesLeft, errDisk
	}
	w.bytesLeft -= len(p)
	return len(p), nil
}

func TestWrite_ReportsTheWritersError(t *testing.T) {
	m := state.New("c1")
	var cmds []state.Command
	for i := range 10 { // so that several buffers are written
		l := grant(t, m, string(rune('a'+i)), "x")
		cmds = append(cmds, put(l, strings.Repeat("x", 64<<10)))
	}
	apply(t, m, cmds...)
	whole := len(snapshotBytes(t, m))
	for _, left := range []int{0, 1, 100 << 10, whole - 40, whole - 1} {
		if err := m.Snapshot().Write(&failingWriter{left}); !errors.Is(err, errDisk) {
			t.Fatalf("space for %d of %d bytes: got %v", left, whole, err)
		}
	}
	if err := m.Snapshot().Write(&failingWriter{whole}); err != nil {
		t.Fatal(err)
	}
}

func TestRestore_ReportsTheReadersError(t *testing.T) {
	b := snapshotBytes(t, goldenMachine(t))
	for _, n := range []int{0, 3, 8, 9, 30, len(b) - 32, len(b) - 1, len(b)} {
		m := goldenMachine(t)
		err := m.Restore(io.MultiReader(bytes.NewReader(b[:n]), iotest.ErrReader(errDisk)))
		if fe := (*state.FormatError)(nil); !errors.Is(err, errDisk) || errors.As(err, &fe) {
			t.Fatalf("after %d of %d bytes: got %v, want %v and no *FormatError", n, len(b), err, errDisk)
		}
	}
	if err := state.New("").Restore(iotest.OneByteReader(bytes.NewReader(b))); err != nil {
		t.Fatalf("byte by byte: %v", err)
	}
}

// Notes follow the state and do not change its hash.
func TestSnapshot_Notes(t *testing.T) {
	s := goldenMachine(t).Snapshot()
	var bare, noted bytes.Buffer
	for _, b := range []*bytes.Buffer{&bare, &noted} {
		if err := s.Write(b); err != nil {
			t.Fatal(err)
		}
		s.Notes = bytes.Repeat([]byte("what was before "), 10_000)
	}
	got, err := state.ReadSnapshot(bytes.NewReader(noted.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "notes", got.Notes, s.Notes)
	checkEqual(t, "hash", got.Hash(), s.Hash())
	for _, cut := range []int{1, 7, 9, 100_000, noted.Len() - bare.Len() - 1} { // case 25
		if _, err := state.ReadSnapshot(bytes.NewReader(noted.Bytes()[:bare.Len()+cut])); err == nil {
			t.Errorf("the first %d bytes after the state were accepted as notes", cut)
		}
	}
	for _, at := range []int{bare.Len(), bare.Len() + 20, noted.Len() - 1} {
		damaged := bytes.Clone(noted.Bytes())
		damaged[at] ^= 1
		if _, err := state.ReadSnapshot(bytes.NewReader(damaged)); err == nil {
			t.Errorf("damage in byte %d was not detected", at)
		}
	}
}

// A file that announces 4 GiB of notes is refused before they are read.
func TestSnapshot_LimitsTheNotes(t *testing.T) {
	var file bytes.Buffer
	if err := goldenMachine(t).Snapshot().Write(&file); err != nil {
		t.Fatal(err)
	}
	file.Write(append([]byte("RLNOTES"), uvarint(4<<30)...))
	file.Write(make([]byte, 1<<20))
	_, err := state.ReadSnapshot(&file)
	if err == nil || !strings.Contains(err.Error(), "the notes have 4294967296 bytes, want at most") || file.Len() == 0 {
		t.Errorf("got %v with %d bytes left, want a refusal that names the limit", err, file.Len())
	}
}
