package lease

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// randomPlan returns a plan with random shards, replicas and holders, and the fair number of shards for each replica.
func randomPlan(rnd *rand.Rand) (p shardPlan, shares map[string]float64) {
	p.holders = map[string]shardHolder{}
	for i := range 1 + rnd.IntN(60) {
		p.shards = append(p.shards, fmt.Sprint(i))
	}
	sum := 0
	for i := range 1 + rnd.IntN(9) {
		r := replica{owner: fmt.Sprint("r", i), weight: 1 + rnd.IntN(3), presenceToken: uint64(i + 1), settled: true}
		p.replicas = append(p.replicas, r)
		sum += r.weight
	}
	shares = map[string]float64{}
	for _, r := range p.replicas {
		shares[r.owner] = float64(len(p.shards)*r.weight) / float64(sum)
	}
	for i, s := range p.shards {
		if rnd.IntN(5) > 0 {
			p.holders[s] = shardHolder{fmt.Sprint("r", rnd.IntN(12)), uint64(100 + i)}
		}
	}
	return p, shares
}

func (p shardPlan) shardsPerOwner() map[string]int {
	n := map[string]int{}
	for _, h := range p.holders {
		n[h.owner]++
	}
	return n
}

// minMoves returns the minimum number of moves that balances p. It counts the shards that no present replica holds, and
// those beyond a replica's share, with the shares rounded in the most favorable way.
func minMoves(p shardPlan, shares map[string]float64) int {
	have := p.shardsPerOwner()
	least, ups, odd := len(p.shards), len(p.shards), 0
	for owner, share := range shares {
		low := int(share + 1e-9)
		least -= min(have[owner], low)
		ups -= low
		if share-float64(low) > 1e-9 && have[owner] > low {
			odd++
		}
	}
	return least - min(odd, ups)
}

// From any state, with any weights and with moves applied in any order, every shard gets an owner, every replica
// ends within one shard of its fair share, and the number of moves is minimal.
func TestPlan(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		p, shares := randomPlan(rnd)
		least, moves := minMoves(p, shares), 0
		for ; moves <= 1000; moves++ {
			to := p.assign()
			todo := slices.DeleteFunc(slices.Sorted(maps.Keys(to)), func(s string) bool { return to[s] == p.holders[s].owner })
			if len(todo) == 0 {
				break
			}
			s := todo[rnd.IntN(len(todo))]
			p.holders[s] = shardHolder{to[s], uint64(1000 + moves)}
		}
		if moves != least {
			t.Errorf("seed %d: %d moves, %d are enough", seed, moves, least)
		}
		have := p.shardsPerOwner()
		for owner, share := range shares {
			if math.Abs(float64(have[owner])-share) >= 1 {
				t.Errorf("seed %d: %s has %d, its share is %.2f", seed, owner, have[owner], share)
			}
		}
	}
}

// A shard gets an owner even if it has failed on every replica.
func TestPlan_ShardThatFailsEverywhere(t *testing.T) {
	p := shardPlan{shards: []string{"a"}, replicas: []replica{{owner: "r0", weight: 1}, {owner: "r1", weight: 1}}}
	first := p.assign()["a"]
	p.failedOwners = map[string]map[string]bool{"a": {first: true}}
	second := p.assign()["a"]
	p.failedOwners["a"][second] = true
	if third := p.assign()["a"]; first == second || second == "" || third == "" {
		t.Errorf("assigned to %q, then %q, then %q", first, second, third)
	}
}

func BenchmarkPlan(b *testing.B) {
	p := shardPlan{holders: map[string]shardHolder{}}
	for i := range 50 {
		p.replicas = append(p.replicas, replica{owner: fmt.Sprint("r", i), weight: 1, settled: true})
	}
	for i := range 1000 {
		s := fmt.Sprint(i)
		p.shards = append(p.shards, s)
		p.holders[s] = shardHolder{fmt.Sprint("r", i%49), uint64(i)} // the last replica has just joined
	}
	for b.Loop() {
		p.assign()
	}
}

// Any client can acquire leases with the names of presence leases, so one owner may appear several times.
func TestShardPlan_OwnerThatIsPresentTwice(t *testing.T) {
	twice := replica{owner: "a", weight: 1, keepsShardCount: true}
	p := shardPlan{
		shards: []string{"0"}, holders: map[string]shardHolder{"0": {"a", 1}},
		replicas: []replica{twice, twice, {owner: "b", weight: 1}},
	}
	if got := p.assign(); got["0"] != "a" {
		t.Errorf("got %v, want the shard to stay with a", got)
	}
}
