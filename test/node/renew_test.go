package raftlease

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// everyone acquires n names, through the node that s is served by, and returns
// what renews them.
func everyone(t testing.TB, s lease.Store, n int) []*pb.RenewRequest {
	t.Helper()
	rs := make([]*pb.RenewRequest, n)
	var wg sync.WaitGroup
	for i := range rs {
		wg.Go(func() {
			g, err := s.Acquire(testContext(t), fmt.Sprint("job ", i), "a", time.Hour)
			if err != nil {
				t.Error(err)
			}
			rs[i] = &pb.RenewRequest{Name: g.Name, Owner: g.Owner, Token: g.Token, Ttl: durationpb.New(time.Hour)}
		})
	}
	wg.Wait()
	return rs
}

// rawClients speak to the services of a node and know nothing of leases.
func rawClients(t testing.TB, from transport.Network) *rpc.Clients {
	c := rpc.NewClients(from.Dial)
	t.Cleanup(c.Close)
	return c
}

// Case 24: one message with many renewals, to a node that does not lead; each has
// its own answer.
func TestNode_RenewsMany(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		if _, err := c.nodes["a"].Transfer(testContext(t), "a"); err != nil {
			t.Fatal(err)
		}
		s := rawClients(t, c.network.Host("client")).Lease(c.peers["b"])
		rs := everyone(t, c.nodes["b"], 20)
		rs[3] = &pb.RenewRequest{Name: rs[3].Name, Owner: rs[3].Owner, Token: rs[3].Token + 100, Ttl: rs[3].Ttl}
		rs[5] = &pb.RenewRequest{}
		res, err := s.RenewMany(testContext(t), &pb.RenewManyRequest{Renewals: rs})
		if err != nil || len(res.Results) != len(rs) {
			t.Fatalf("%d results for %d, %v", len(res.GetResults()), len(rs), err)
		}
		for i, r := range res.Results {
			switch err := wire.Err(r.Error); {
			case i == 3 && !errors.Is(err, lease.ErrLost), i == 5 && !errors.Is(err, lease.ErrInvalid):
				t.Errorf("renewal %d: %v", i, err)
			case i != 3 && i != 5 && (err != nil || r.Renewed == nil):
				t.Errorf("renewal %d: %v, %v", i, r.Renewed, err)
			}
		}
	})
}

func TestNode_RenewsNoMoreThanItSays(t *testing.T) {
	t.Parallel()
	c := openCluster(t, "a")
	req := &pb.RenewManyRequest{Renewals: make([]*pb.RenewRequest, wire.MaxRenewals+1)}
	_, err := rawClients(t, transport.TCP()).Lease(c.peers["a"]).RenewMany(testContext(t), req)
	var invalid *lease.InvalidError
	if !errors.As(wire.Err(rpc.Detail(err)), &invalid) || invalid.Faults[0].Field != "renewals" || invalid.Faults[0].Value != "513" {
		t.Errorf("got %v, want an InvalidError for 513 renewals", err)
	}
}

// A thousand leases of one process that is no member are renewed at once: in
// shared messages, and each in its own.
func BenchmarkClient_RenewAThousand(b *testing.B) {
	c := openCluster(b, "a", "b", "c")
	cl, err := client.Dial(c.peers["a"], c.peers["b"], c.peers["c"])
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	rs := everyone(b, cl, 1000)
	raw := rawClients(b, transport.TCP())
	all := func(b *testing.B, renew func(*pb.RenewRequest) error) {
		for b.Loop() {
			var wg sync.WaitGroup
			for _, r := range rs {
				wg.Go(func() {
					if err := renew(r); err != nil {
						b.Error(err)
					}
				})
			}
			wg.Wait()
		}
	}
	b.Run("shared messages", func(b *testing.B) {
		all(b, func(r *pb.RenewRequest) error {
			_, err := cl.Renew(testContext(b), lease.Grant{Name: r.Name, Owner: r.Owner, Token: r.Token}, time.Hour)
			return err
		})
	})
	b.Run("a message each", func(b *testing.B) {
		all(b, func(r *pb.RenewRequest) error {
			_, err := raw.Lease(c.peers["a"]).Renew(testContext(b), r)
			return err
		})
	})
}
