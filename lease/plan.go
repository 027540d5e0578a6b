package lease

import (
	"cmp"
	"hash/fnv"
	"slices"
)

// plan assigns shards to replicas. Each replica computes its own from the store's list of leases. A plan may be
// stale or differ from those of other replicas. It only decides which replica requests or releases a lease, so a
// wrong plan costs an extra move but never produces two holders.
type plan struct {
	shards   []string // sorted
	held     map[string]shardHolder
	replicas []replica                  // sorted by token
	failed   map[string]map[string]bool // shard → owners that recently failed to acquire or keep it

	// moveAllAtOnce moves all surplus shards in one step. On a polled store, each step takes seconds.
	moveAllAtOnce bool
}

type shardHolder struct {
	owner string
	token uint64
}

// replica describes a replica that holds a presence lease.
type replica struct {
	owner   string
	weight  int
	token   uint64 // the token of its presence lease
	settled bool   // has been present for Shards.Settle, so it may receive other replicas' shards
	pinned  bool   // has an outdated shard list or is unhealthy, so its quota is what it already holds
}

// assign returns the intended owner of each shard. The result is empty if there are no replicas.
//
// Each replica keeps its oldest shards, up to its quota. Shards that no present replica holds go immediately to
// replicas below their quota. Surplus shards go to settled replicas below their quota, a tenth of a quota at a
// time. Each move reduces the total surplus and none increases it, so the assignment converges.
func (p plan) assign() map[string]string {
	assignment := map[string]string{}
	if len(p.replicas) == 0 {
		return assignment
	}
	heldBy := map[string][]string{}
	for _, r := range p.replicas {
		heldBy[r.owner] = nil
	}
	var unowned, surplus []string
	for _, s := range p.shards {
		if owner := p.held[s].owner; isPresent(owner, heldBy) {
			heldBy[owner] = append(heldBy[owner], s)
		} else {
			unowned = append(unowned, s)
		}
	}
	quota := p.quotas(heldBy)
	capacity, moveBudget := map[string]int{}, map[string]int{}
	for _, r := range p.replicas {
		owned := heldBy[r.owner]
		slices.SortFunc(owned, func(a, b string) int { return cmp.Compare(p.held[a].token, p.held[b].token) })
		keep := min(len(owned), quota[r.owner])
		for _, s := range owned {
			assignment[s] = r.owner // unless it is moved below
		}
		surplus = append(surplus, owned[keep:]...)
		capacity[r.owner] = quota[r.owner] - keep
		moveBudget[r.owner] = max(1, quota[r.owner]/10)
	}
	matched := p.match(unowned, capacity)
	for _, s := range unowned {
		owner := matched[s]
		if owner == "" { // every replica with spare capacity has failed this shard
			owner = p.fallbackOwner(s)
		}
		assignment[s] = owner
		capacity[owner]--
		moveBudget[owner]-- // unowned shards use up the move budget first
	}
	for _, r := range p.replicas {
		if !r.settled {
			capacity[r.owner] = 0
		}
	}
	moves := p.match(surplus, capacity)
	for _, s := range surplus {
		if owner := moves[s]; owner != "" && (p.moveAllAtOnce || moveBudget[owner] > 0) {
			assignment[s] = owner
			moveBudget[owner]--
		}
	}
	return assignment
}

func isPresent(owner string, heldBy map[string][]string) bool {
	_, ok := heldBy[owner]
	return ok
}

// fallbackOwner returns the owner for a shard that match left unassigned. It prefers a replica that has not failed
// the shard.
func (p plan) fallbackOwner(shard string) (owner string) {
	var best uint64
	for _, r := range p.replicas {
		v := score(shard, r.owner) >> 1
		if !p.failed[shard][r.owner] {
			v |= 1 << 63
		}
		if v >= best {
			best, owner = v, r.owner
		}
	}
	return owner
}

// quotas returns the number of shards for each replica: its share by weight, rounded down. The remainder goes first
// to replicas that already hold more than that, which avoids moves.
func (p plan) quotas(heldBy map[string][]string) map[string]int {
	quota := map[string]int{}
	n, totalWeight := len(p.shards), 0
	for _, r := range p.replicas {
		if r.pinned {
			quota[r.owner] = len(heldBy[r.owner])
			n -= quota[r.owner]
		} else {
			totalWeight += r.weight
		}
	}
	left := n
	var fractional []string
	for _, r := range p.replicas {
		if r.pinned {
			continue
		}
		quota[r.owner] = n * r.weight / totalWeight
		left -= quota[r.owner]
		if n*r.weight%totalWeight > 0 {
			fractional = append(fractional, r.owner)
		}
	}
	overQuota := func(owner string) int { return min(1, max(0, len(heldBy[owner])-quota[owner])) }
	slices.SortStableFunc(fractional, func(a, b string) int { return overQuota(b) - overQuota(a) })
	for _, owner := range fractional[:min(left, len(fractional))] {
		quota[owner]++
	}
	return quota
}

// match assigns shards to replicas with spare capacity. All replicas compute the same score for a pair, so there is
// exactly one stable matching: when one of its moves has happened, the others remain the same, in any order.
func (p plan) match(shards []string, capacity map[string]int) map[string]string {
	assignment := map[string]string{}
	assignedTo := map[string][]string{}
	for _, s := range shards {
		for scoreLimit := ^uint64(0); s != ""; {
			var best uint64
			owner := ""
			for _, r := range p.replicas {
				if capacity[r.owner] <= 0 || p.failed[s][r.owner] {
					continue
				}
				if v := score(s, r.owner); v < scoreLimit && v >= best {
					best, owner = v, r.owner
				}
			}
			if owner == "" {
				break // more shards than capacity
			}
			assignment[s] = owner
			assignedTo[owner] = append(assignedTo[owner], s)
			if len(assignedTo[owner]) <= capacity[owner] {
				break
			}
			worst := 0
			for i, other := range assignedTo[owner] {
				if score(other, owner) < score(assignedTo[owner][worst], owner) {
					worst = i
				}
			}
			s = assignedTo[owner][worst] // the evicted shard tries its next-best replica
			assignedTo[owner] = slices.Delete(assignedTo[owner], worst, worst+1)
			delete(assignment, s)
			scoreLimit = score(s, owner)
		}
	}
	return assignment
}

// score returns a pseudo-random preference for a pair of shard and owner. It is the same on all replicas.
func score(shard, owner string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(shard + "\x00" + owner))
	v := h.Sum64() // mixed below, because FNV's upper bits barely depend on the last bytes
	v = (v ^ v>>33) * 0xff51afd7ed558ccd
	v = (v ^ v>>33) * 0xc4ceb9fe1a85ec53
	return v ^ v>>33
}
