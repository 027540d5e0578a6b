package membership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// A client is configured with the address of one member. All members are replaced, the configured one last, and none of
// the client's 100 holders loses its lease.
func TestClient_FollowsMembersThatAreReplaced(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.StartReplicas("a", "b", "c")
		s.Ready()
		s.AwaitVoters(3)
		cl, err := client.Open(client.Config{Addrs: []string{"a:7400"}, Dial: s.Network.Host("client").Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		ctx, cancel := context.WithCancel(context.Background())
		var jobs sync.WaitGroup
		for i := range 100 {
			jobs.Go(func() {
				err := lease.Run(ctx, cl, lease.Job{Name: fmt.Sprint("job ", i)}, func(ctx context.Context, _ lease.Grant) error {
					<-ctx.Done()
					return context.Cause(ctx)
				})
				if !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		}
		for _, replace := range []struct{ old, next string }{{"b", "d"}, {"c", "e"}, {"a", "f"}} {
			time.Sleep(10 * time.Second)
			if err := s.StartReplica(replace.next).Ready(nodetest.Context(t)); err != nil {
				t.Fatal(err)
			}
			s.Retire(replace.old)
		}
		s.AwaitVoters(3)
		time.Sleep(20 * time.Second) // longer than a TTL
		cancel()
		jobs.Wait()
	})
}
