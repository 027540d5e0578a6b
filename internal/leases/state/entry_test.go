package state_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/testkit/seed"
)

// goldenCommands returns commands with and without their optional fields.
func goldenCommands() []state.Command {
	report := state.Lease{Name: "report", Owner: "node-1/300", Token: 1, Revision: 3}
	queue := state.Lease{Name: "queue/ä", Owner: "b", Token: 2}
	return []state.Command{
		{Kind: state.KindEpoch},
		acquire(report.Name, report.Owner, 10*time.Second),
		acquire(queue.Name, queue.Owner, 15*time.Second),
		acquire("data only", "b", 24*time.Hour),
		acquire(queue.Name, "c", time.Millisecond),
		renew(queue, time.Minute),
		put(state.Lease{Name: "data only", Token: 3}, "\x00kept\xff"),
		put(report, strings.Repeat("x", 200)),
		put(queue, ""),
		withOrder(put(queue, "in order"), 1<<63, 7),
		release(state.Lease{Name: "data only", Owner: "b", Token: 3}),
		acquire("broken", "b", time.Second),
		breakLease("broken"),
		expire(state.Lease{Name: "nobody", Token: 1 << 40, Revision: 1 << 50}, report),
		{Kind: state.KindExpire},
		acquire("", "b", -1), // Rejected, but it must still be encodable
	}
}

func TestEntry_GoldenBytes(t *testing.T) {
	checkGolden(t, "entry-v3.hex", goldenCommands()...)
	checkGolden(t, "together-v3.hex", togetherCommand(2), acquire("one", "b", time.Second), acquire("two", "b", time.Second))
}

func checkGolden(t *testing.T, file string, cmds ...state.Command) {
	t.Helper()
	e := state.Entry{Term: 300, Commands: cmds}
	got := state.EncodeEntry(e)
	want := readGoldenFile(t, file, got)
	if !bytes.Equal(got, want) {
		t.Fatalf("encoded entry changed: got\n%x, want\n%x", got, want)
	}
	decoded, err := state.DecodeEntry(want)
	if err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "decoded entry", decoded, e)
}

func TestEntry_RoundTrip(t *testing.T) {
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		cmds := make([]state.Command, rapid.IntRange(0, 5).Draw(t, "commands"))
		size := 0
		for i := range cmds {
			cmds[i] = drawAnyCommand(t)
			size += cmds[i].Size()
		}
		e := state.Entry{Term: rapid.Uint64().Draw(t, "term"), Commands: cmds}
		b := state.EncodeEntry(e)
		if head := 2 + len(binary.AppendUvarint(nil, e.Term)); len(b) > size+head {
			t.Fatalf("entry has %d bytes, want at most the commands' %d and %d", len(b), size, head)
		}
		got, err := state.DecodeEntry(b)
		if err != nil || !reflect.DeepEqual(got, e) {
			t.Fatalf("got %+v, %v, want %+v", got, err, e)
		}
	})
}

// drawAnyCommand draws any value that fits into an entry, valid or not.
func drawAnyCommand(t *rapid.T) state.Command {
	text := rapid.OneOf(rapid.String(), rapid.Just(strings.Repeat("\xff", 255)), rapid.Just(strings.Repeat("x", 256)))
	str := rapid.Custom(func(t *rapid.T) string {
		s := text.Draw(t, "text")
		return s[:min(len(s), 256)]
	})
	num := rapid.OneOf(rapid.Uint64(), rapid.Uint64Range(0, 300))
	name, owner, token := str.Draw(t, "name"), str.Draw(t, "owner"), num.Draw(t, "token")
	ttl := time.Duration(num.Draw(t, "ttl"))
	c := state.Command{Kind: state.Kind(rapid.IntRange(1, int(state.KindTogether)).Draw(t, "kind"))}
	switch c.Kind {
	case state.KindAcquire:
		c.Name, c.Owner, c.TTL = name, owner, ttl
	case state.KindRenew:
		c.Name, c.Owner, c.Token, c.TTL = name, owner, token, ttl
	case state.KindRelease:
		c.Name, c.Owner, c.Token = name, owner, token
	case state.KindExpire:
		for range rapid.IntRange(0, 3).Draw(t, "ends") {
			c.ExpireTargets = append(c.ExpireTargets, state.ExpireTarget{Name: str.Draw(t, "name"), Token: num.Draw(t, "token"), Revision: num.Draw(t, "revision")})
		}
	case state.KindPut:
		c.Name, c.Token = name, token
		if data := rapid.SliceOf(rapid.Byte()).Draw(t, "data"); len(data) > 0 {
			c.Data = data
		}
	case state.KindBreak:
		c.Name = name
	case state.KindTogether:
		c.Token = token
	}
	return c
}

func TestEntry_MalformedIsRefusedWithNothingApplied(t *testing.T) { // G8
	good := encode(acquire("new", "a", time.Second))
	entry := func(n byte, rest ...byte) []byte { return append([]byte{3, term, n}, rest...) }
	epoch := []byte{7, 0, 0, 0, 0, 0, 0, 0, 0}
	huge := binary.AppendUvarint(nil, 1<<62)
	for _, c := range []struct {
		name  string
		entry []byte
		at    int64
		why   string
		newer bool
	}{
		{"empty", nil, 0, "format is missing", false},
		{"older format", []byte{2, term, 0}, 0, "start with an empty data directory", false},
		{"newer format", []byte{4, term, 0}, 0, "format is 4, want 3: a newer version", true},
		{"no term", []byte{3}, 1, "term is missing", false},
		{"no count", []byte{3, term}, 2, "commands is missing", false},
		{"kind 0", append(entry(2, good[3:]...), 0), int64(len(good)), "kind is 0", false},
		{"newer kind", append(entry(2, good[3:]...), 9), int64(len(good)), "kind is 9", true},
		{"more commands than bytes", entry(3, slices.Repeat(epoch, 2)...), 21, "kind is missing", false},
		{"fewer commands than there are", entry(1, slices.Repeat(epoch, 2)...), 12, "trailing bytes", false},
		{"too many commands", append(binary.AppendUvarint([]byte{3, term}, 1<<14+1), bytes.Repeat(epoch, 1<<14+1)...), 2, "at most 16384", false},
		{"too many ends", append(append(entry(1, 4, 0, 0, 0, 0, 0, 0, 0), 0x81, 0x80, 1), make([]byte, 3*(1<<14+1))...), 11, "at most 16384", false},
		{"more ends than bytes", entry(1, 4, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0), 15, "name is missing", false},
		{"padded term", []byte{3, 0x81, 0, 0}, 1, "term is padded", false},
		{"padded count", []byte{3, term, 0x81, 0, 7}, 2, "padded", false},
		{"padded token", entry(1, 5, 1, 'x', 0, 0x81, 0, 0), 7, "token is padded", false},
		{"number of more than 64 bits", entry(1, 5, 1, 'x', 0, 255, 255, 255, 255, 255, 255, 255, 255, 255, 2, 0), 7, "64 bits", false},
		{"name of 257 bytes", append(entry(1, 6, 0x81, 2), make([]byte, 257)...), 4, "name has 257 bytes", false},
		{"name longer than any memory", append(entry(1, 6), huge...), 4, "at most 256", false},
		{"data of 64 KiB and 2 bytes", append(entry(1, 5, 1, 'x', 0, 1, 0, 0, 0, 0x82, 0x80, 4), make([]byte, 1<<16+2)...), 11, "data has 65538 bytes", false},
		{"truncated name", entry(1, 6, 5, 'x'), 5, "name is missing", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := state.New("c1")
			grant(t, m, "job", "a")
			before := m.Hash()
			rs, err := m.Apply(m.Index()+1, term, c.entry)
			var fe *state.FormatError
			if !errors.As(err, &fe) || rs != nil {
				t.Fatalf("got %v, %v, want a *FormatError", rs, err)
			}
			if fe.What != "log entry" || fe.Offset != c.at || !strings.Contains(fe.Why, c.why) || fe.Newer != c.newer {
				t.Fatalf("got %#v, want %q at %d, newer %v", fe, c.why, c.at, c.newer)
			}
			if !strings.Contains(fe.Error(), "log entry, byte ") || !strings.Contains(fe.Error(), fe.Why) {
				t.Fatalf("text of the error: got %q", fe)
			}
			checkEqual(t, "hash", m.Hash(), before)
		})
	}
}

func TestEntry_EveryTruncationIsRefused(t *testing.T) { // G8
	b := encode(goldenCommands()...)
	for n := range b {
		if e, err := state.DecodeEntry(b[:n]); err == nil {
			t.Fatalf("first %d of %d bytes: got %+v, want a refusal", n, len(b), e)
		}
	}
}

// Everything that can be written can be read. Otherwise a caller's argument could put an entry into the log that stops
// every replica.
func TestEntry_OversizedFieldsAreTruncatedAndRejected(t *testing.T) { // G8
	long := strings.Repeat("x", 1<<20)
	l := state.Lease{Name: long, Owner: long, Token: 1}
	m := state.New("c1")
	live := grant(t, m, long[:255], "a")
	for _, c := range []state.Command{
		acquire(long, "a", time.Second), acquire("a", long, time.Second), renew(l, time.Second),
		release(l), put(l, long), put(state.Lease{Name: "a", Token: 1}, long), breakLease(long),
	} {
		if got := len(encode(c)); got > 64<<10+600 {
			t.Fatalf("kind %d: encoded %d bytes", c.Kind, got)
		}
		if r := applyOne(t, m, c); r.Code != state.Rejected {
			t.Fatalf("kind %d: got %+v, want Rejected", c.Kind, r)
		}
	}
	checkEqual(t, "ended by a name too long", len(applyOne(t, m, expire(state.Lease{Name: long, Token: live.Token, Revision: live.Revision})).Ended), 0)
	checkRecord(t, m, live)
}

func TestEncodeEntry_PanicsOnInvalidEntry(t *testing.T) {
	full := slices.Repeat([]state.Command{{Kind: state.KindEpoch}}, 1<<14)
	if e, err := state.DecodeEntry(encode(full...)); err != nil || len(e.Commands) != len(full) {
		t.Fatalf("16384 commands: got %d, %v", len(e.Commands), err)
	}
	ends := state.Command{Kind: state.KindExpire, ExpireTargets: make([]state.ExpireTarget, 1<<14)}
	if _, err := state.DecodeEntry(encode(ends)); err != nil {
		t.Fatalf("16384 ends: %v", err)
	}
	for name, cmds := range map[string][]state.Command{
		"too many commands": append(full, full[0]),
		"kind 0":            {{}},
		"unknown kind":      {{Kind: state.KindTogether + 1}},
		"too many ends":     {{Kind: state.KindExpire, ExpireTargets: make([]state.ExpireTarget, 1<<14+1)}},
	} {
		func() {
			defer func() {
				if text, _ := recover().(string); !strings.HasPrefix(text, "state.") {
					t.Errorf("%s: got panic %q, want one that names the method", name, text)
				}
			}()
			encode(cmds...)
		}()
	}
}

func TestDecodeEntry_GarbageAllocatesLittle(t *testing.T) { // G8
	for name, b := range map[string][]byte{
		"many commands":    append([]byte{3, term, 0xff, 0x7f}, make([]byte, 20000)...),
		"many ends":        append([]byte{3, term, 1, 4, 0, 0, 0, 0, 0, 0, 0, 0xff, 0x7f}, make([]byte, 100)...),
		"enormous numbers": append([]byte{3, term, 1, 4, 0, 0, 0, 0, 0, 0, 0}, binary.AppendUvarint(nil, 1<<62)...),
		"missing data":     {3, term, 1, 5, 1, 'x', 0, 1, 0, 0, 0, 0xff, 0xff, 3},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := state.DecodeEntry(b)
		runtime.ReadMemStats(&after)
		if got := after.TotalAlloc - before.TotalAlloc; err == nil || got > 256<<10 {
			t.Errorf("%s: %d bytes allocated for %d, %v", name, got, len(b), err)
		}
	}
}

func FuzzDecodeEntry(f *testing.F) {
	f.Add(encode())
	f.Add(encode(goldenCommands()...))
	for _, c := range goldenCommands() {
		f.Add(encode(c))
	}
	f.Add([]byte{4, term, 0})
	f.Add([]byte{3, term, 1, 8})
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := state.DecodeEntry(b)
		if err != nil {
			if fe := (*state.FormatError)(nil); !errors.As(err, &fe) {
				t.Fatalf("got %v, want a *FormatError", err)
			}
			return
		}
		if again := state.EncodeEntry(e); !bytes.Equal(again, b) {
			t.Fatalf("not canonical: %x decodes to what encodes as %x", b, again)
		}
		one, two := state.New("c1"), state.New("c1")
		for _, m := range []*state.Machine{one, two} {
			apply(t, m, goldenCommands()...)
			apply(t, m, e.Commands...)
		}
		if one.Hash() != two.Hash() || restoreMachine(t, snapshotBytes(t, one)).Hash() != one.Hash() {
			t.Fatalf("machines differ after %+v", e)
		}
	})
}
