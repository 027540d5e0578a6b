package bench

import (
	"math"
	"testing"
)

// The allocations of one call, in the caller and in all three nodes. What else the nodes do only
// adds to them, so the least of several counts is the call's.
func TestAllocations(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	c := open(t)
	for path, most := range map[string]struct{ renewal, grant float64 }{"leader": {19, 620}, "follower": {30, 650}, "client": {46, 750}} {
		within := func(what string, most float64, counted func() float64) {
			least := math.Inf(1)
			for try := 0; try < 20 && least > most; try++ {
				least = min(least, counted())
			}
			if t.Logf("%s, %s: %v allocations", path, what, least); least > most {
				t.Errorf("want at most %v", most)
			}
		}
		g := acquire(t, c.nodes[0], path)
		within("renewal", most.renewal, func() float64 {
			s := c.store(path) // anew: another node may lead
			return fewest(200, func() { renew(t, s, g) })
		})
		within("acquire and release", most.grant, func() float64 {
			s := c.store(path)
			return fewest(20, func() { acquireAndRelease(t, s, g) })
		})
	}
}

func fewest(runs int, f func()) float64 {
	least := math.Inf(1)
	for range runs {
		least = min(least, testing.AllocsPerRun(1, f))
	}
	return least
}
