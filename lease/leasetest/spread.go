package leasetest

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var spreadCases = []one{
	{"G1 each shard is assigned to one replica", inspector, sharedOut},
}

// sharing is what the replicas of a Spread do.
type sharing struct {
	mu   sync.Mutex
	work map[string]map[int]lease.Grant // by shard and replica
}

// job returns the job of replica i, which checks that nobody else believes to have the
// shard.
func (s *sharing) job(e *env, i int) func(context.Context, string, lease.Grant) error {
	return func(ctx context.Context, shard string, g lease.Grant) error {
		s.mu.Lock()
		for other, o := range s.work[shard] {
			if o.Check() == nil && g.Check() == nil {
				e.Errorf("replicas %d and %d hold shard %s at once, with tokens %d and %d (G1, G4)", other, i, shard, o.Token, g.Token)
			}
		}
		if s.work[shard] == nil {
			s.work[shard] = map[int]lease.Grant{}
		}
		s.work[shard][i] = g
		s.mu.Unlock()
		<-ctx.Done()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.work[shard], i)
		return nil
	}
}

// each reports whether so many replicas have n shards each, and nobody else has any.
func (s *sharing) each(replicas, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	has := map[int]int{}
	for _, by := range s.work {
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

func sharedOut(e *env) {
	const replicas, shards = 3, 6
	ttl := max(e.short, 2*time.Second)
	s := sharing{work: map[string]map[int]lease.Grant{}}
	var all sync.WaitGroup
	defer all.Wait()
	leave := make([]context.CancelFunc, replicas)
	for i := range replicas {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		leave[i] = cancel
		all.Go(func() {
			err := lease.Spread(ctx, e.store(i), lease.Job{Name: e.name("spread"), TTL: ttl},
				lease.Shards{Names: lease.Numbered(shards), Settle: ttl / 4}, s.job(e, i))
			if err != nil {
				e.Errorf("replica %d: %v", i, err)
			}
		})
	}
	// A replica that takes no shard for two seconds, as on a busy machine, gets none for ten
	// ttl, and then for twenty.
	patience := 4 * e.suite.Patience
	e.pollFor(patience, fmt.Sprintf("%d shards for each of %d replicas", shards/replicas, replicas), func() bool { return s.each(replicas, shards/replicas) })
	leave[0]()
	e.pollFor(patience, "redistribution of a stopped replica's shards", func() bool { return s.each(replicas-1, shards/(replicas-1)) })
}
