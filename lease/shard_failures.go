package lease

import "time"

// shardFailures records which replicas, including this one, failed to acquire or keep a shard that was assigned to
// them. The plan excludes such a replica from that shard for ten TTLs, and for longer after repeated failures. A
// shard that fails on one replica therefore moves to another, and a shard that fails everywhere rotates among the
// replicas without costing any of them its other shards.
type shardFailures struct {
	basePenalty time.Duration
	offers      map[string]offer              // assigned shards that are still free, by name
	failures    map[string]map[string]failure // by shard, then by owner
}

// offer records that a free shard has been assigned to owner since the given time.
type offer struct {
	owner string
	since time.Time
}

type failure struct {
	since   time.Time
	penalty time.Duration
}

func newShardFailures(ttl time.Duration) shardFailures {
	return shardFailures{basePenalty: 10 * ttl, offers: map[string]offer{}, failures: map[string]map[string]failure{}}
}

// checkOffers records a failure for each replica that has left an assigned shard free for longer than timeout. It
// ignores this replica (self), whose failures startShard records.
func (b *shardFailures) checkOffers(shards []string, assignment map[string]string, held map[string]shardHolder, self string, timeout time.Duration, due *wakeup) {
	for _, shard := range shards {
		o, known := b.offers[shard]
		switch owner := assignment[shard]; {
		case held[shard].owner != "" || owner == self || owner == "":
			delete(b.offers, shard)
		case !known || o.owner != owner:
			o = offer{owner, time.Now()}
			b.offers[shard] = o
			due.elapsed(o.since, timeout)
		case due.elapsed(o.since, timeout):
			b.add(shard, owner)
			delete(b.offers, shard)
			due.next = 0
		}
	}
}

// add records that owner failed to acquire or keep shard. Each repetition doubles the penalty, up to a limit.
func (b *shardFailures) add(shard, owner string) {
	if b.failures[shard] == nil {
		b.failures[shard] = map[string]failure{}
	}
	previous := b.failures[shard][owner].penalty
	b.failures[shard][owner] = failure{time.Now(), max(b.basePenalty, min(2*previous, 16*b.basePenalty))}
}

// active returns, by shard, the owners whose penalty has not yet ended. It also returns the unhealthy owners: those
// that are alone in having failed some shard. If several owners failed a shard, the shard is at fault.
func (b *shardFailures) active(due *wakeup) (failed map[string]map[string]bool, unhealthy map[string]bool) {
	failed, unhealthy = map[string]map[string]bool{}, map[string]bool{}
	for shard, owners := range b.failures {
		penalized := map[string]bool{}
		for owner, f := range owners {
			switch {
			case !due.elapsed(f.since, f.penalty):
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

// wakeup collects the shortest delay after which the plan must be computed again.
type wakeup struct{ next time.Duration }

// elapsed reports whether d has passed since the given time. If not, it schedules a wakeup for that moment.
func (a *wakeup) elapsed(since time.Time, d time.Duration) bool {
	left := d - time.Since(since)
	if left > 0 {
		a.next = min(a.next, left)
	}
	return left <= 0
}
