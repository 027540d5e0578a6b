package state_test

import (
	"bytes"
	"testing"

	"github.com/raftlease/raftlease/internal/leases/state"
)

func TestPut_WritesForTheLiveTokenOnly(t *testing.T) { // G7
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	want := l
	want.Data, want.DataToken = []byte("one"), l.Token
	checkEqual(t, "result", applyOne(t, m, put(l, "one")), state.Result{Code: state.OK, Lease: want})
	checkRecord(t, m, want) // a put does not change the revision
	applyOne(t, m, release(l))
	next := grant(t, m, "job", "a")
	if string(next.Data) != "one" || next.DataToken != l.Token {
		t.Fatalf("data for the next holder: got %q of token %d, want the last one's", next.Data, next.DataToken)
	}
	checkEqual(t, "put of the previous holder", applyOne(t, m, put(l, "late")), state.Result{Code: state.NotLive, Lease: next})
	checkRecord(t, m, next)
	want = next
	want.Data, want.DataToken = []byte("two"), next.Token
	checkEqual(t, "put of the holder", applyOne(t, m, put(next, "two")).Lease, want)
}

func TestPut_EmptyDataRemoves(t *testing.T) {
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	applyOne(t, m, put(l, "x"))
	checkEqual(t, "result", applyOne(t, m, put(l, "")), state.Result{Code: state.OK, Lease: l})
	checkRecord(t, m, l)
	applyOne(t, m, release(l))
	checkNoRecord(t, m, "job")
}

func TestData_OutlivesTheGrant(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(state.Lease) state.Command
	}{
		{"release", release},
		{"expire", func(l state.Lease) state.Command { return expire(l) }},
		{"break", func(l state.Lease) state.Command { return breakLease(l.Name) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := state.New("c1")
			l := grant(t, m, "job", "a")
			l = applyOne(t, m, put(l, "x")).Lease
			checkEqual(t, "ended", applyOne(t, m, c.end(l)).Ended, []state.Lease{l})
			free := state.Lease{Name: "job", Revision: 3, Data: []byte("x"), DataToken: l.Token}
			checkRecord(t, m, free)
			checkEqual(t, "live grants", m.Live(), 0)
			checkEqual(t, "records", m.List(""), []state.Lease{free})
			checkEqual(t, "put without grant", applyOne(t, m, put(l, "y")), state.Result{Code: state.NotLive})
			checkEqual(t, "break of a free record", applyOne(t, m, breakLease("job")), state.Result{Code: state.NotLive})
			token0 := state.Command{Kind: state.KindPut, Name: "job", Data: []byte("y")}
			checkEqual(t, "put with token 0", applyOne(t, m, token0).Code, state.Rejected)
			checkRecord(t, m, free)
		})
	}
}

func TestPut_AcceptsMaximumSize(t *testing.T) {
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	full := bytes.Repeat([]byte{0xa5}, 64<<10)
	l = applyOne(t, m, put(l, string(full))).Lease
	checkEqual(t, "bytes of data", len(l.Data), 64<<10)
	more := state.Command{Kind: state.KindPut, Name: "job", Token: l.Token, Data: append(full, 1)}
	r := applyOne(t, m, more)
	if r.Code != state.Rejected || r.Faults.String() != "data is too long, want at most 65536 bytes" {
		t.Fatalf("put of one byte more: got %+v, want Rejected", r)
	}
	checkRecord(t, m, l)
	checkRecord(t, restoreMachine(t, snapshotBytes(t, m)), l)
}

func TestDecodeEntry_SharesNoMemory(t *testing.T) { // G8
	entry := encode(state.Command{Kind: state.KindPut, Name: "job", Token: 1, Data: []byte("data")})
	e, err := state.DecodeEntry(entry)
	if err != nil {
		t.Fatal(err)
	}
	clear(entry)
	checkEqual(t, "decoded data", string(e.Commands[0].Data), "data")
}

// withOrder returns the put command c with its Order set.
func withOrder(c state.Command, writer, number uint64) state.Command {
	c.Order = state.Order{Writer: writer, Number: number}
	return c
}

// G5: an abandoned attempt that arrives after a later put changes nothing, even if that put removed the data or a
// snapshot was restored in between.
func TestPut_IgnoresReorderedEarlierWrite(t *testing.T) {
	m := state.New("c1")
	l := grant(t, m, "job", "a")
	late := withOrder(put(l, "one"), 5, 1)
	apply(t, m, late, withOrder(put(l, "two"), 5, 2), late)
	if got, _ := m.Get("job"); string(got.Data) != "two" {
		t.Errorf("data %q after two, then one", got.Data)
	}
	apply(t, m, withOrder(put(l, ""), 5, 3))
	m = restoreMachine(t, snapshotBytes(t, m))
	apply(t, m, late)
	if got, _ := m.Get("job"); len(got.Data) != 0 {
		t.Errorf("data %q after it was removed", got.Data)
	}
	apply(t, m, withOrder(put(l, "another writer's"), 6, 1))
	if got, _ := m.Get("job"); string(got.Data) != "another writer's" {
		t.Errorf("data %q after another writer", got.Data)
	}
}
