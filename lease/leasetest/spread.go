package leasetest

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var spreadCases = []testCase{
	{"G1 each shard is assigned to one replica", needInspector, shardsAreDistributed},
}

// shardTracker records which replicas of a Spread run which shards.
type shardTracker struct {
	mu     sync.Mutex
	grants map[string]map[int]lease.Grant // by shard and replica
}

// job returns the function that replica i runs for each shard. The function checks that no other replica has a live
// grant for the shard.
func (s *shardTracker) job(e *env, i int) func(context.Context, string, lease.Grant) error {
	return func(ctx context.Context, shard string, g lease.Grant) error {
		s.mu.Lock()
		for other, o := range s.grants[shard] {
			if o.Check() == nil && g.Check() == nil {
				e.Errorf("replicas %d and %d hold shard %s at once, with tokens %d and %d (G1, G4)", other, i, shard, o.Token, g.Token)
			}
		}
		if s.grants[shard] == nil {
			s.grants[shard] = map[int]lease.Grant{}
		}
		s.grants[shard][i] = g
		s.mu.Unlock()
		<-ctx.Done()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.grants[shard], i)
		return nil
	}
}

// isBalanced reports whether the given number of replicas run shards, and each of them runs exactly n.
func (s *shardTracker) isBalanced(replicas, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	has := map[int]int{}
	for _, by := range s.grants {
		for i := range by {
			has[i]++
		}
	}
	for _, got := range has {
		if got != n {
			return false
		}
	}
	return len(has) == replicas
}

func shardsAreDistributed(e *env) {
	const replicas, shards = 3, 6
	ttl := max(e.shortTTL, 2*time.Second)
	s := shardTracker{grants: map[string]map[int]lease.Grant{}}
	var all sync.WaitGroup
	defer all.Wait()
	leave := make([]context.CancelFunc, replicas)
	for i := range replicas {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		leave[i] = cancel
		all.Go(func() {
			err := lease.Spread(ctx, e.store(i), lease.Job{Name: e.leaseName("spread"), TTL: ttl},
				lease.Shards{Names: lease.Numbered(shards), Settle: ttl / 4}, s.job(e, i))
			if err != nil {
				e.Errorf("replica %d: %v", i, err)
			}
		})
	}
	// On a busy machine, a replica may fail to acquire a shard within two seconds. Spread then excludes it from that
	// shard for ten TTLs, and for twenty after a second failure, so allow extra time.
	patience := 4 * e.suite.Patience
	e.pollFor(patience, fmt.Sprintf("%d shards for each of %d replicas", shards/replicas, replicas), func() bool { return s.isBalanced(replicas, shards/replicas) })
	leave[0]()
	e.pollFor(patience, "redistribution of a stopped replica's shards", func() bool { return s.isBalanced(replicas-1, shards/(replicas-1)) })
}
