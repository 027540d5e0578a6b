package lease

import "time"

// shardFailures records which replicas, including this one, did not acquire or keep a shard that was assigned to
// them. The plan excludes such a replica from that shard for ten TTLs, and for longer after repeated failures. A
// shard that fails on one replica therefore moves to another, and a shard that fails everywhere rotates among the
// replicas without costing any of them its other shards.
type shardFailures struct {
	basePenalty time.Duration
	offers      map[string]shardOffer              // assigned shards that are still free, by name
	failures    map[string]map[string]shardFailure // by shard, then by owner
}

// shardOffer records since when a free shard has been assigned to owner, which has not acquired it yet.
type shardOffer struct {
	owner string
	since time.Time
}

type shardFailure struct {
	since   time.Time
	penalty time.Duration
}

func newShardFailures(ttl time.Duration) shardFailures {
	return shardFailures{basePenalty: 10 * ttl, offers: map[string]shardOffer{}, failures: map[string]map[string]shardFailure{}}
}

// recordTimedOutOffers records a failure for each replica that has left an assigned shard free for longer than timeout.
// It ignores this replica (self), because startShard records this replica's failures.
func (b *shardFailures) recordTimedOutOffers(shards []string, assignment map[string]string, held map[string]shardHolder, self string, timeout time.Duration, nextReplan *replanTimer) {
	for _, shard := range shards {
		o, known := b.offers[shard]
		switch owner := assignment[shard]; {
		case held[shard].owner != "" || owner == self || owner == "":
			delete(b.offers, shard)
		case !known || o.owner != owner:
			o = shardOffer{owner, time.Now()}
			b.offers[shard] = o
			nextReplan.elapsedOrSchedule(o.since, timeout)
		case nextReplan.elapsedOrSchedule(o.since, timeout):
			b.add(shard, owner)
			delete(b.offers, shard)
			nextReplan.delay = 0
		}
	}
}

// add records that owner did not acquire or keep shard. Each repetition doubles the penalty, up to a limit.
func (b *shardFailures) add(shard, owner string) {
	if b.failures[shard] == nil {
		b.failures[shard] = map[string]shardFailure{}
	}
	previous := b.failures[shard][owner].penalty
	b.failures[shard][owner] = shardFailure{time.Now(), max(b.basePenalty, min(2*previous, 16*b.basePenalty))}
}

// activePenalties returns, for each shard, the owners that are still excluded from it. It also returns the unhealthy
// owners. An owner is unhealthy if some shard has failed only on that owner. If a shard has failed on several owners,
// the shard is assumed to be the cause.
func (b *shardFailures) activePenalties(nextReplan *replanTimer) (failed map[string]map[string]bool, unhealthy map[string]bool) {
	failed, unhealthy = map[string]map[string]bool{}, map[string]bool{}
	for shard, owners := range b.failures {
		penalized := map[string]bool{}
		for owner, f := range owners {
			switch {
			case !nextReplan.elapsedOrSchedule(f.since, f.penalty):
				penalized[owner] = true
			case time.Since(f.since) > 3*f.penalty:
				delete(owners, owner)
			}
		}
		failed[shard] = penalized
		for owner := range penalized {
			unhealthy[owner] = unhealthy[owner] || len(penalized) == 1
		}
	}
	return failed, unhealthy
}

// replanTimer collects the shortest delay after which the shard assignment must be computed again.
type replanTimer struct{ delay time.Duration }

// elapsedOrSchedule reports whether d has passed since the given time. If not, it shortens the delay so that the
// assignment is computed again when d has passed.
func (a *replanTimer) elapsedOrSchedule(since time.Time, d time.Duration) bool {
	left := d - time.Since(since)
	if left > 0 {
		a.delay = min(a.delay, left)
	}
	return left <= 0
}
