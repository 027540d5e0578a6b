package transport

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// encode encodes a message as hashicorp's transport sends it, without the byte for its type.
func encode(t testing.TB, message any) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := codec.NewEncoder(&b, &codec.MsgpackHandle{}).Encode(message); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func decodeMessage(b []byte) (raft.WithRPCHeader, error) {
	d := newDecoder(bufio.NewReader(bytes.NewReader(b[1:])))
	return d.readMessage(b[0])
}

var (
	headerFromA = raft.RPCHeader{ProtocolVersion: 3, ID: []byte("a"), Addr: []byte("a")}
	twoVoters   = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}})
	someAppend  = raft.AppendEntriesRequest{RPCHeader: headerFromA, Term: 7, PrevLogEntry: 10, PrevLogTerm: 5, LeaderCommitIndex: 9, Entries: []*raft.Log{
		{Index: 11, Term: 5, Type: raft.LogCommand, Data: make([]byte, 300<<10)}, {Index: 12, Term: 7, Type: raft.LogConfiguration, Data: twoVoters},
	}}
	someSnapshot = raft.InstallSnapshotRequest{RPCHeader: headerFromA, SnapshotVersion: 1, Term: 7, LastLogIndex: 100, LastLogTerm: 7, Configuration: twoVoters, ConfigurationIndex: 12, Size: 1 << 30}
)

// The decoder reads messages as the Raft library does.
func TestMessage_DecodesLikeRaft(t *testing.T) {
	for kind, want := range []raft.WithRPCHeader{
		appendEntries:   &someAppend,
		requestVote:     &raft.RequestVoteRequest{RPCHeader: headerFromA, Term: 8, LastLogIndex: 12, LastLogTerm: 7, LeadershipTransfer: true},
		installSnapshot: &someSnapshot,
		timeoutNow:      &raft.TimeoutNowRequest{RPCHeader: headerFromA},
		requestPreVote:  &raft.RequestPreVoteRequest{RPCHeader: headerFromA, Term: 8, LastLogIndex: 12, LastLogTerm: 7},
	} {
		got, err := decodeMessage(append([]byte{byte(kind)}, encode(t, want)...))
		if err == nil {
			err = validateMessage(got)
		}
		if a, ok := got.(*raft.AppendEntriesRequest); ok { // decoding changes the location of AppendedAt
			for i := range a.Entries {
				a.Entries[i].AppendedAt = someAppend.Entries[i].AppendedAt
			}
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("kind %d: got %+v and %v, want %+v", kind, got, err, want)
		}
	}
}

// A message that would crash or permanently corrupt the Raft library does not reach it (G8).
func TestMessage_RejectsInvalidContent(t *testing.T) {
	entry := func(change func(*raft.Log)) raft.WithRPCHeader {
		q, e := someAppend, *someAppend.Entries[1]
		change(&e)
		q.Entries = []*raft.Log{someAppend.Entries[0], &e}
		return &q
	}
	snapshot := func(change func(*raft.InstallSnapshotRequest)) raft.WithRPCHeader {
		q := someSnapshot
		change(&q)
		return &q
	}
	for what, q := range map[string]raft.WithRPCHeader{
		"an entry that does not follow":      entry(func(e *raft.Log) { e.Index = 14 }),
		"an entry of an earlier term":        entry(func(e *raft.Log) { e.Term = 4 }),
		"an entry of a later term":           entry(func(e *raft.Log) { e.Term = 8 }),
		"an entry of a deprecated type":      entry(func(e *raft.Log) { e.Type = raft.LogAddPeerDeprecated }),
		"an empty configuration":             entry(func(e *raft.Log) { e.Data = nil }),
		"a configuration of garbage":         entry(func(e *raft.Log) { e.Data = []byte("garbage") }),
		"a configuration without voters":     entry(func(e *raft.Log) { e.Data = raft.EncodeConfiguration(raft.Configuration{}) }),
		"a snapshot of negative size":        snapshot(func(q *raft.InstallSnapshotRequest) { q.Size = -1 }),
		"a snapshot that fills any disk":     snapshot(func(q *raft.InstallSnapshotRequest) { q.Size = math.MaxInt64 }),
		"a snapshot of an old version":       snapshot(func(q *raft.InstallSnapshotRequest) { q.SnapshotVersion = 0 }),
		"a snapshot of a later term":         snapshot(func(q *raft.InstallSnapshotRequest) { q.LastLogTerm = 8 }),
		"a snapshot at the end of the log":   snapshot(func(q *raft.InstallSnapshotRequest) { q.LastLogIndex = math.MaxUint64 }),
		"a snapshot without a configuration": snapshot(func(q *raft.InstallSnapshotRequest) { q.Configuration = nil }),
		"a configuration after the snapshot": snapshot(func(q *raft.InstallSnapshotRequest) { q.ConfigurationIndex = 101 }),
	} {
		if err := validateMessage(q); err == nil {
			t.Errorf("%s is accepted", what)
		}
	}
	for _, q := range []raft.WithRPCHeader{&someAppend, &someSnapshot} {
		if err := validateMessage(q); err != nil {
			t.Errorf("a valid message is rejected: %v", err)
		}
	}
}

// endlessReader repeats one byte forever, and counts the bytes read.
type endlessReader struct {
	repeatedByte byte
	bytesRead    int
}

func (e *endlessReader) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = e.repeatedByte
	}
	e.bytesRead += len(b)
	return len(b), nil
}

// A message costs no more than the limit for its type, whatever length it declares.
func TestMessage_IsBounded(t *testing.T) {
	entries := "\x81\xa7Entries\xdd\xff\xff\xff\xff"
	for what, c := range map[string]struct {
		begin string
		rest  byte
	}{
		"a long string":         {"\x00\x81\xa4Addr\xc6\xff\xff\xff\xff", 0},
		"a long unknown field":  {"\x00\x81\xa4What\xc6\xff\xff\xff\xff", 0},
		"many entries":          {"\x00" + entries, 0x80},
		"many nil entries":      {"\x00" + entries, 0xc0},
		"arrays in arrays":      {"\x00", 0x91},
		"a vote with a long id": {"\x01\x81\xa2ID\xc6\xff\xff\xff\xff", 0},
	} {
		var before, after runtime.MemStats
		rest := &endlessReader{repeatedByte: c.rest}
		runtime.ReadMemStats(&before)
		d := newDecoder(bufio.NewReader(io.MultiReader(strings.NewReader(c.begin[1:]), rest)))
		_, err := d.readMessage(c.begin[0])
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; err == nil || rest.bytesRead > maxAppendSize+8192 || took > 64<<20 {
			t.Errorf("%s: got %v after %d bytes, and %d bytes of memory", what, err, rest.bytesRead, took)
		}
	}
}

// An accepted message survives encoding and decoding.
func FuzzMessage(f *testing.F) {
	f.Add(append([]byte{appendEntries}, encode(f, &raft.AppendEntriesRequest{RPCHeader: headerFromA, Term: 7, Entries: []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: twoVoters}}})...))
	f.Add(append([]byte{installSnapshot}, encode(f, &someSnapshot)...))
	f.Add(append([]byte{requestVote}, encode(f, &raft.RequestVoteRequest{RPCHeader: headerFromA, Term: 8})...))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) == 0 {
			return
		}
		q, err := decodeMessage(b)
		if err != nil || validateMessage(q) != nil {
			return
		}
		again, err := decodeMessage(append([]byte{b[0]}, encode(t, q)...))
		err = errors.Join(err, validateMessage(again))
		if err != nil || termOf(again) != termOf(q) {
			t.Errorf("%+v is read as %+v, %v", q, again, err)
		}
	})
}

// An idle member decodes heartbeats all day, so their cost must not grow with the number of entries that an append may have.
func TestDecoder_HeartbeatIsCheap(t *testing.T) {
	const runs = 2000
	var heartbeat bytes.Buffer
	if err := codec.NewEncoder(&heartbeat, msgpackHandle).Encode(&raft.AppendEntriesRequest{Term: 1}); err != nil {
		t.Fatal(err)
	}
	messages := newDecoder(bufio.NewReader(bytes.NewReader(bytes.Repeat(heartbeat.Bytes(), runs))))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range runs {
		if _, err := messages.readMessage(appendEntries); err != nil {
			t.Fatal(err)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / runs; each > 4<<10 {
		t.Errorf("a heartbeat allocates %d bytes", each)
	}
}

// The decoder reuses its buffer. Each message must have only its own entries, and one with too many is rejected.
func TestDecoder_KeepsAppendsApart(t *testing.T) {
	var stream bytes.Buffer
	counts := []int{maxEntries, 0, 3, 0, 1, maxEntries + 1}
	for term, count := range counts {
		req := &raft.AppendEntriesRequest{}
		for range count {
			req.Entries = append(req.Entries, &raft.Log{Term: uint64(term)})
		}
		if err := codec.NewEncoder(&stream, msgpackHandle).Encode(req); err != nil {
			t.Fatal(err)
		}
	}
	messages := newDecoder(bufio.NewReader(&stream))
	var decoded []*raft.AppendEntriesRequest
	for _, count := range counts {
		message, err := messages.readMessage(appendEntries)
		if (err != nil) != (count > maxEntries) {
			t.Fatalf("%d entries: %v", count, err)
		}
		if err == nil {
			decoded = append(decoded, message.(*raft.AppendEntriesRequest))
		}
	}
	for term, req := range decoded {
		if len(req.Entries) != counts[term] || (len(req.Entries) > 0 && req.Entries[0].Term != uint64(term)) {
			t.Errorf("message %d has %d entries, or those of another message", term, len(req.Entries))
		}
	}
}

// No append leaves an entry in the decoder's buffer or loses one, whatever its array header claims and wherever it ends.
func TestDecoder_KeepsNoEntryOfAMalformedAppend(t *testing.T) {
	const field, emptyEntry, null = "\xa7Entries", "\x80", "\xc0"
	array := func(claimed int, items string) string {
		return field + string(binary.BigEndian.AppendUint32([]byte{0xdd}, uint32(claimed))) + items
	}
	entries := func(n int) string { return strings.Repeat(emptyEntry, n) } // one byte each, the least possible
	for what, tc := range map[string]struct {
		message string
		want    int // entries; -1 for an error
	}{
		"entries of one byte":          {"\x81" + array(100, entries(100)), 100},
		"the most entries of one byte": {"\x81" + array(maxEntries, entries(maxEntries)), maxEntries},
		"a claim without entries":      {"\x81" + array(maxEntries, ""), -1},
		"a claim of more entries":      {"\x81" + array(maxEntries, entries(100)), -1},
		"a claim above the limit":      {"\x81" + array(1<<31-1, entries(maxEntries+1)), -1},
		"a gap before the last entry":  {"\x81" + array(maxEntries, strings.Repeat(null, maxEntries-1)+emptyEntry), -1},
		"garbage after a few entries":  {"\x81" + array(maxEntries, entries(100)+"\xc1"), -1},
		"a map in place of the array":  {"\x81" + field + "\xde\x08\x00" + entries(101), -1},
		"a second, shorter array":      {"\x82" + array(100, entries(100)) + array(1, emptyEntry), 100},
		"nil after the array":          {"\x82" + array(100, entries(100)) + field + null, 0},
		"an array after nil":           {"\x82" + field + null + array(100, entries(100)), 100},
	} {
		for _, length := range []int{len(tc.message), len(tc.message) - 1, len(tc.message) / 2, 1} {
			d := newDecoder(bufio.NewReader(bytes.NewReader([]byte(tc.message[:length]))))
			got, want := -1, -1
			if length == len(tc.message) {
				want = tc.want
			}
			message, err := d.readMessage(appendEntries)
			if err == nil {
				got = len(message.(*raft.AppendEntriesRequest).Entries)
			}
			if got != want {
				t.Errorf("%s, %d bytes: got %d entries and %v, want %d", what, length, got, err, want)
			}
			if i := slices.IndexFunc(d.entryBuffer[:], func(e *raft.Log) bool { return e != nil }); i >= 0 {
				t.Errorf("%s, %d bytes: entry %d stays in the buffer", what, length, i)
			}
		}
	}
}

// BenchmarkDecoder measures an append with one small entry, which is the usual message on a LAN.
func BenchmarkDecoder(b *testing.B) {
	message := encode(b, &raft.AppendEntriesRequest{Term: 1, Entries: []*raft.Log{{Index: 1, Term: 1, Data: make([]byte, 60)}}})
	input := bytes.NewReader(nil)
	messages := newDecoder(bufio.NewReader(input))
	for b.Loop() {
		input.Reset(message)
		if _, err := messages.readMessage(appendEntries); err != nil {
			b.Fatal(err)
		}
	}
}
