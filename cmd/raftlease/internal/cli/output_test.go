package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func newJSONInvocation(out *strings.Builder) *Invocation {
	c := New(Streams{Out: out}, nil)
	c.Output = "json"
	return c
}

func TestShowJSONList_PrintsWhatShowPrints(t *testing.T) {
	leases := []*pb.Lease{{Name: "a\u202e", Owner: "x", Token: 7}, {Name: "b", Data: []byte("row 7")}}
	for count := range len(leases) + 1 {
		var got, want strings.Builder
		var items []any
		for _, l := range leases[:count] {
			items = append(items, l)
		}
		index := uint64(count)
		if err := newJSONInvocation(&want).Show(&pb.ListResponse{Leases: leases[:count], AppliedIndex: index}, nil); err != nil {
			t.Fatal(err)
		}
		if err := newJSONInvocation(&got).ShowJSONList(&pb.ListResponse{AppliedIndex: index}, slices.Values(items)); err != nil || got.String() != want.String() {
			t.Errorf("got %v and\n%s\nwant\n%s", err, got.String(), want.String())
		}
	}
}

// countingWriter counts its writes, and fails them with err if that is set.
type countingWriter struct {
	text   strings.Builder
	writes int
	err    error
}

func (w *countingWriter) Write(p []byte) (int, error) {
	w.writes++
	if w.err != nil {
		return 0, w.err
	}
	return w.text.Write(p)
}

func showRows(out io.Writer, count int) error {
	return New(Streams{Out: out}, nil).Show(nil, func(w io.Writer) {
		fmt.Fprint(w, strings.Repeat("orders/poller\thost-1\t7\n", count))
	})
}

func TestShow_WritesATableInLargePieces(t *testing.T) {
	var out countingWriter
	if err := showRows(&out, 1000); err != nil {
		t.Fatal(err)
	}
	if out.text.String() != strings.Repeat("orders/poller  host-1  7\n", 1000) || out.writes > 10 {
		t.Errorf("got %d bytes in %d writes, want 1,000 aligned rows in at most 10", out.text.Len(), out.writes)
	}
}

func TestShow_ReportsAFailedWrite(t *testing.T) {
	errFull := errors.New("the disk is full")
	for _, rows := range []int{1, 1000} {
		if err := showRows(&countingWriter{err: errFull}, rows); !errors.Is(err, errFull) {
			t.Errorf("%d rows: got %v, want %v", rows, err, errFull)
		}
	}
}
