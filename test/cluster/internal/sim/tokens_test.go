package sim

import (
	"testing"
	"time"
)

func TestTokenChecker_Check(t *testing.T) {
	const low, high = 1 << 30, 1 << 40
	type cluster struct {
		newEra    bool
		dateError time.Duration // the clock error of a node that starts before the first token is chosen
		granted   []uint64
	}
	for name, c := range map[string]struct {
		clusters []cluster
		want     string
	}{
		"one range":                                            {[]cluster{{true, 0, []uint64{low, low + 5000}}}, ""},
		"more jumps than starts":                               {[]cluster{{true, 0, []uint64{low, 2 * low, 3 * low, high}}}, "jumped"},
		"a jump to the next cluster":                           {[]cluster{{true, 0, []uint64{low}}, {false, 0, []uint64{high}}}, ""},
		"tokens rise between eras":                             {[]cluster{{true, 0, []uint64{low}}, {true, 0, []uint64{high}}}, ""},
		"a token repeats":                                      {[]cluster{{true, 0, []uint64{low}}, {true, 0, []uint64{low}}}, "G2"},
		"the first clock was ahead":                            {[]cluster{{true, year, []uint64{high}}, {true, 0, []uint64{low}}}, ""},
		"the second clock is behind":                           {[]cluster{{true, 0, []uint64{high}}, {true, -year, []uint64{low}}}, ""},
		"a clock that was behind does not excuse a later era":  {[]cluster{{true, -year, []uint64{high}}, {true, 0, []uint64{low}}}, "G2"},
		"a clock that is ahead does not excuse an earlier era": {[]cluster{{true, 0, []uint64{high}}, {true, year, []uint64{low}}}, "G2"},
	} {
		t.Run(name, func(t *testing.T) {
			var all tokenChecker
			for _, cluster := range c.clusters {
				all.noteClusterLost(cluster.newEra)
				all.noteNodeStart(cluster.dateError)
				all.noteClusterBegan()
				all.noteNodeStart(-year) // a clock that is behind at a later restart must not excuse a violation
				for _, token := range cluster.granted {
					all.noteGrant(all.currentEra(), token)
				}
			}
			assertErrorContains(t, all.check(), c.want)
		})
	}
}
