package client_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// repeatingPages is a lease service that returns the first page for every List request.
type repeatingPages struct{ leaseService }

func (s repeatingPages) List(ctx context.Context, req *pb.ListRequest) (*pb.ListResponse, error) {
	return s.leaseService.List(ctx, &pb.ListRequest{Prefix: req.Prefix})
}

func TestClient_ListInPages(t *testing.T) {
	store := newStore(t)
	var want []string
	for i := range 2*listPageSize + 1 {
		want = append(want, fmt.Sprintf("a/%d", i))
		if _, err := store.Acquire(bg, want[i], "x", time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	var calls atomic.Int64
	good := startMember(t, store, respondWithErrors("list", &calls, nil, errRemoteUnavailable))
	bad := startMember(t, store, func(m *member) { m.lease = repeatingPages{leaseService{m}} })
	for what, addrs := range map[string][]string{
		"retries a failed page":              {good.addr},
		"fails over if pages do not advance": {bad.addr, good.addr},
	} {
		t.Run(what, func(t *testing.T) {
			calls.Store(0)
			rs, err := dial(t, client.Config{}, addrs...).List(testContext(t), "a/")
			var got []string
			for _, r := range rs {
				got = append(got, r.Name)
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("got %q and %v, want %q", got, err, want)
			}
			if n := calls.Load(); n < 2 {
				t.Errorf("got %d calls, want one for each page", n)
			}
		})
	}
}
