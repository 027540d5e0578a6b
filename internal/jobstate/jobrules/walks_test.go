package jobrules

import (
	"flag"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"testing"
)

var (
	walkCount = flag.Int("walks.count", 5000, "the number of random walks; a twentieth of it with -short")
	walkSeed  = flag.Int("walks.seed", 0, "the seed of the first walk")
)

// A random walk through the events of the search has many more disturbances than the search can afford.
func TestWalks(t *testing.T) {
	names, sets := optionSets()
	count := *walkCount
	if testing.Short() {
		count /= 20
	}
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	reported := map[string]int{}
	for seed := *walkSeed; seed < *walkSeed+count; seed++ {
		name := names[seed%len(names)]
		taken, _, violation := walk(t, sets[name], drawEvents(seed))
		reported[violation]++
		if violation == "" || reported[violation] > 2 {
			continue
		}
		for i := 0; i < len(taken); i++ {
			if shorter, _, v := walk(t, sets[name], slices.Concat(taken[:i], taken[i+1:])); v == violation {
				taken, i = shorter, -1
			}
		}
		_, path, _ := walk(t, sets[name], taken)
		t.Errorf("seed %d, %s: %s:%v", seed, name, violation, path)
	}
}

func drawEvents(seed int) (drawn []event) {
	random := rand.New(rand.NewPCG(uint64(seed), 2))
	for range 900 {
		if e := events[random.IntN(len(events))]; !e.disturbs || random.IntN(14) == 0 {
			drawn = append(drawn, e)
		}
	}
	return drawn
}

// walk applies those of the events that can happen, up to the first violation.
func walk(t *testing.T, options Replica, tried []event) (taken []event, path *step, violation string) {
	w := newWorld(options)
	for i, e := range tried {
		next := w.after(e)
		if next == nil {
			continue
		}
		w, taken, path = next, append(taken, e), &step{path, &tried[i], w.now}
		if w.violation != "" {
			break
		}
		if e.disturbs {
			w.reload(t)
		}
	}
	return taken, path, w.violation
}
