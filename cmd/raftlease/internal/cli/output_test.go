package cli

import (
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
