package state_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math/bits"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// These functions build the parts of a snapshot independently of the encoder.

func uvarint(v uint64) []byte     { return binary.AppendUvarint(nil, v) }
func lenPrefixed(s string) []byte { return append(uvarint(uint64(len(s))), s...) }
func withMagic(b []byte) []byte   { return append([]byte("RLSTATE\x03"), b...) }

func withChecksum(parts ...[]byte) []byte {
	b := slices.Concat(parts...)
	sum := sha256.Sum256(b)
	return append(b, sum[:]...)
}

func snapshotHeader(records uint64) []byte {
	return withMagic(slices.Concat(lenPrefixed("c1"), uvarint(100), uvarint(50), uvarint(records)))
}

func encodeRecord(name string, flags byte, revision uint64, rest ...[]byte) []byte {
	return slices.Concat(lenPrefixed(name), []byte{flags}, uvarint(revision), slices.Concat(rest...))
}

var noOrder = []byte{0, 0} // the zero Order

func heldRecord(name string, token uint64) []byte {
	return encodeRecord(name, 1, 9, lenPrefixed("owner"), uvarint(token), uvarint(1000), noOrder)
}

// checkRestoreFails fails the test unless m rejects b with a *FormatError and is unchanged.
func checkRestoreFails(t testing.TB, m *state.Machine, b []byte) *state.FormatError {
	t.Helper()
	before := m.Hash()
	err := m.Restore(bytes.NewReader(b))
	var fe *state.FormatError
	if !errors.As(err, &fe) || fe.What != "snapshot" {
		t.Fatalf("Restore: got %v, want a *FormatError", err)
	}
	if m.Hash() != before {
		t.Fatalf("Restore changed the state although it refused: %v", err)
	}
	return fe
}

func TestRestore_RejectsEveryTruncationAndFlippedBit(t *testing.T) { // case 25
	b := snapshotBytes(t, goldenMachine(t))
	m := state.New("")
	grant(t, m, "job", "a")
	for n := range b {
		checkRestoreFails(t, m, b[:n])
	}
	for i := range b {
		for bit := range 8 {
			damaged := slices.Clone(b)
			damaged[i] ^= 1 << bit
			checkRestoreFails(t, m, damaged)
		}
	}
	checkRestoreFails(t, m, append(slices.Clone(b), 0))
	checkRestoreFails(t, m, append(slices.Clone(b), b...))
	if err := m.Restore(bytes.NewReader(b)); err != nil {
		t.Fatal(err)
	}
}

// Most of these snapshots have a correct checksum, so the validation of their content must reject them.
func TestRestore_RejectsInvalidContent(t *testing.T) { // case 25, G2, G8
	held, long := heldRecord("a", 1), strings.Repeat("x", 256)
	for _, c := range []struct {
		why string
		b   []byte
		at  int64 // expected offset of the error, or -1 to skip that check
	}{
		{"not a raftlease snapshot", withChecksum([]byte("NOTHING\x01"), nil), 0},
		{"a newer version", withChecksum([]byte("RLSTATE\x04"), nil), 7},
		{"start with an empty data directory", withChecksum([]byte("RLSTATE\x01"), nil), 7},
		{"data is truncated", snapshotHeader(0), 14},
		{"data is truncated", slices.Concat(snapshotHeader(2), held), 29},
		{"trailing bytes", append(withChecksum(snapshotHeader(1), held), 'x'), -1},
		{"checksum mismatch", withChecksum(snapshotHeader(0), held), 14},
		{"name has 1099511627776 bytes", withChecksum(snapshotHeader(1), uvarint(1<<40)), 14},
		{"name is padded", withChecksum(snapshotHeader(1), []byte{0x81, 0}), 14},
		{"name is larger than 64", withChecksum(snapshotHeader(1), bytes.Repeat([]byte{0xff}, 11)), 14},
		{"cluster id has 256 bytes", withChecksum(withMagic(slices.Concat(lenPrefixed(long), uvarint(1), uvarint(1), uvarint(0)))), -1},
		{"next token is 0", withChecksum(withMagic(slices.Concat(lenPrefixed("c"), uvarint(1), uvarint(0), uvarint(0)))), 11},
		{"next token is 9007199254740993", withChecksum(withMagic(slices.Concat(lenPrefixed("c"), uvarint(1), uvarint(1<<53+1), uvarint(0)))), 11},
		{"byte order", withChecksum(snapshotHeader(2), heldRecord("b", 1), heldRecord("a", 2)), -1},
		{"byte order", withChecksum(snapshotHeader(2), heldRecord("a", 1), heldRecord("a", 2)), -1},
		{"duplicate token", withChecksum(snapshotHeader(3), heldRecord("a", 7), heldRecord("b", 3), heldRecord("c", 7)), -1},
		{"name is empty", withChecksum(snapshotHeader(1), heldRecord("", 1)), -1},
		{"name has 256 bytes", withChecksum(snapshotHeader(1), heldRecord(long, 1)), -1},
		{"no control", withChecksum(snapshotHeader(1), heldRecord("a\n", 1)), -1},
		{"valid UTF-8", withChecksum(snapshotHeader(1), heldRecord("\xff", 1)), -1},
		{"flags is 0", withChecksum(snapshotHeader(1), encodeRecord("a", 0, 9)), 14},
		{"flags is 4, want at most 3", withChecksum(snapshotHeader(1), encodeRecord("a", 4, 9)), 16},
		{"flags is 9, want at most 3", withChecksum(snapshotHeader(1), encodeRecord("a", 9, 9, lenPrefixed("o"), uvarint(1), uvarint(1), noOrder)), 16},
		{"revision is 101", withChecksum(snapshotHeader(1), encodeRecord("a", 1, 101, lenPrefixed("o"), uvarint(1), uvarint(1), noOrder)), 14},
		{"owner is empty", withChecksum(snapshotHeader(1), encodeRecord("a", 1, 9, lenPrefixed(""), uvarint(1), uvarint(1), noOrder)), 14},
		{"owner has 256 bytes", withChecksum(snapshotHeader(1), encodeRecord("a", 1, 9, lenPrefixed(long), uvarint(1), uvarint(1), noOrder)), -1},
		{"token is 0", withChecksum(snapshotHeader(1), heldRecord("a", 0)), 14},
		{"token is 50", withChecksum(snapshotHeader(1), heldRecord("a", 50)), 14},
		{"ttl is 0 ms", withChecksum(snapshotHeader(1), encodeRecord("a", 1, 9, lenPrefixed("o"), uvarint(1), uvarint(0), noOrder)), 14},
		{"ttl is 315360000001 ms", withChecksum(snapshotHeader(1), encodeRecord("a", 1, 9, lenPrefixed("o"), uvarint(1), uvarint(315360000001), noOrder)), 14},
		{"ttl is 18446744073709551615 ms", withChecksum(snapshotHeader(1), encodeRecord("a", 1, 9, lenPrefixed("o"), uvarint(1), uvarint(1<<64-1), noOrder)), 14},
		{"data is 0 bytes", withChecksum(snapshotHeader(1), encodeRecord("a", 2, 9, lenPrefixed(""), uvarint(1))), 14},
		{"data token is 0", withChecksum(snapshotHeader(1), encodeRecord("a", 2, 9, lenPrefixed("x"), uvarint(0))), 14},
		{"data token is 50", withChecksum(snapshotHeader(1), encodeRecord("a", 2, 9, lenPrefixed("x"), uvarint(50))), 14},
		{"data is 1 bytes of token 5", withChecksum(snapshotHeader(1), encodeRecord("a", 3, 9, lenPrefixed("o"), uvarint(4), uvarint(1), noOrder, lenPrefixed("x"), uvarint(5))), 14},
		{"data has 65537 bytes", withChecksum(snapshotHeader(1), encodeRecord("a", 2, 9, lenPrefixed(strings.Repeat("x", 1<<16+1)), uvarint(1))), -1},
		{"checksum mismatch", withChecksum(snapshotHeader(1), encodeRecord("a", 2, 9, lenPrefixed("x"), uvarint(1), []byte{0})), -1},
	} {
		t.Run(c.why, func(t *testing.T) {
			fe := checkRestoreFails(t, goldenMachine(t), c.b)
			if !strings.Contains(fe.Why, c.why) || (c.at >= 0 && fe.Offset != c.at) || fe.Newer != (c.why == "a newer version") {
				t.Fatalf("got %#v, want %q at %d", fe, c.why, c.at)
			}
		})
	}
	good := withChecksum(snapshotHeader(2), held, encodeRecord("b", 3, 100, lenPrefixed("o"), uvarint(49), uvarint(1), noOrder, lenPrefixed("x"), uvarint(49)))
	checkEqual(t, "the valid snapshot", snapshotBytes(t, restoreMachine(t, good)), good)
}

func TestRestore_GarbageAllocatesLittle(t *testing.T) { // G8
	for name, b := range map[string][]byte{
		"missing records":        withChecksum(snapshotHeader(1 << 62)),
		"a long truncated field": withChecksum(snapshotHeader(1), uvarint(64<<10)),
		"an enormous field":      withChecksum(snapshotHeader(1), uvarint(1<<62)),
	} {
		m := state.New("")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := m.Restore(bytes.NewReader(b))
		runtime.ReadMemStats(&after)
		if got := after.TotalAlloc - before.TotalAlloc; err == nil || got > 256<<10 {
			t.Errorf("%s: %d bytes allocated, %v", name, got, err)
		}
	}
}

func FuzzRestore(f *testing.F) {
	whole := snapshotBytes(f, goldenMachine(f))
	body := whole[:len(whole)-sha256.Size]
	f.Add(whole, false)
	f.Add(body, true)
	f.Add(slices.Concat(snapshotHeader(2), heldRecord("a", 1), heldRecord("b", 2)), true)
	f.Add(slices.Concat(snapshotHeader(1), encodeRecord("a", 2, 9, lenPrefixed("x"), uvarint(1))), true)
	f.Add(bytes.Replace(body, []byte("RLSTATE\x03"), []byte("RLSTATE\x04"), 1), true)
	f.Add(body[:bits.Len(uint(len(body)))*20], true)
	f.Fuzz(func(t *testing.T, b []byte, seal bool) {
		if seal { // append a valid checksum, so that the input gets past that check
			b = withChecksum(b)
		}
		m := state.New("")
		if err := m.Restore(bytes.NewReader(b)); err != nil {
			checkRestoreFails(t, m, b)
			return
		}
		if again := snapshotBytes(t, m); !bytes.Equal(again, b) {
			t.Fatalf("not canonical: %x is written as %x", b, again)
		}
		for _, l := range m.List("") {
			applyOne(t, m, renew(l, l.TTL))
		}
		apply(t, m, goldenCommands()...)
		if restoreMachine(t, snapshotBytes(t, m)).Hash() != m.Hash() {
			t.Fatal("a state that was restored does not restore")
		}
	})
}
