package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// newRecord returns the record of a cluster that one server has just formed.
func newRecord(server string) cluster.Record {
	return cluster.Record{Cluster: "cluster of " + server, Generation: 1, Voters: [][]cluster.Voter{{{Server: server, Place: "place of " + server}}}}
}

func testNoInitialRecord(e *caseEnv) {
	for _, r := range e.replicas {
		if got := e.load(r); !got.Equal(cluster.Record{}) {
			e.Errorf("Load before the first Swap returned %+v, want the zero Record", got)
		}
	}
}

func testSwapIsVisibleAtOnce(e *caseEnv) {
	record := cluster.Record{}
	for i := range 6 {
		next := newRecord("a")
		next.Term = uint64(i)
		e.mustSwap(e.replica(i), record, next)
		for j := range e.replicas {
			if got := e.load(e.replica(i + j + 1)); !got.Equal(next) {
				e.Fatalf("Load after a Swap returned %+v, want the latest record %+v", got, next)
			}
		}
		record = next
	}
}

func testRecordRoundTrip(e *caseEnv) {
	set := func(voters, length int) (set []cluster.Voter) {
		for i := range voters {
			set = append(set, cluster.Voter{Server: fmt.Sprint("server ", i), Place: strings.Repeat("p", length)})
		}
		return set
	}
	record := cluster.Record{}
	for _, next := range []cluster.Record{
		newRecord("a"),
		{Cluster: "limits", Origin: "first", Generation: math.MaxUint64, Change: math.MaxUint64, Term: math.MaxUint64, TTL: math.MaxInt64, Voters: [][]cluster.Voter{set(1, 1)}},
		{Cluster: "two sets", Generation: 1, Term: 1 << 53, TTL: time.Nanosecond, Voters: [][]cluster.Voter{set(3, 10), set(4, 10)}},
		{Cluster: "an empty set", Voters: [][]cluster.Voter{set(1, 1), {}}},
		{Cluster: "'\"\\<&>\n\t é \u2028 😀", Voters: [][]cluster.Voter{{{Server: " a ", Place: "b/c:d"}}}},
		{Cluster: "100 kB", Generation: 1, Voters: [][]cluster.Voter{set(200, 250), set(200, 250)}},
		{}, // an operator deletes the record
		newRecord("b"),
	} {
		e.mustSwap(e.replica(0), record, next)
		if got := e.load(e.replica(1)); !got.Equal(next) {
			e.Errorf("Load returned %.300q, want the record as written, %.300q", fmt.Sprint(got), fmt.Sprint(next))
		}
		record = next
	}
}

func testStaleSwap(e *caseEnv) {
	first, second := newRecord("a"), newRecord("a")
	second.Term, second.TTL = 1, time.Second
	e.mustSwap(e.replica(0), cluster.Record{}, first)
	e.mustSwap(e.replica(0), first, second)

	stale := map[string]cluster.Record{"the zero Record": {}, "the previous record": first}
	for name, change := range map[string]func(r *cluster.Record){
		"a record with a different Cluster":    func(r *cluster.Record) { r.Cluster = "b" },
		"a record with a different Generation": func(r *cluster.Record) { r.Generation++ },
		"a record with a different Origin":     func(r *cluster.Record) { r.Origin = "b" },
		"a record with a different Change":     func(r *cluster.Record) { r.Change++ },
		"a record with a different Term":       func(r *cluster.Record) { r.Term++ },
		"a record with a different TTL":        func(r *cluster.Record) { r.TTL++ },
		"a record with a different Place":      func(r *cluster.Record) { r.Voters[0][0].Place = "b" },
		"a record with an extra set of voters": func(r *cluster.Record) { r.Voters = append(r.Voters, r.Voters[0]) },
	} {
		r := cloneRecord(second)
		change(&r)
		stale[name] = r
	}
	for name, from := range stale {
		if e.swap(e.replica(1), from, newRecord("c"), newRecord("c").Equal) {
			e.Errorf("Swap from %s succeeded, want ErrChanged", name)
		}
		if got := e.load(e.replica(0)); !got.Equal(second) {
			e.Fatalf("Load after a Swap from %s returned %+v, want the unchanged record %+v", name, got, second)
		}
	}
}

func testConcurrentFirstSwaps(e *caseEnv) {
	const contenders = 8
	var wg sync.WaitGroup
	won := make([]bool, contenders)
	for i := range contenders {
		wg.Go(func() {
			mine := newRecord(fmt.Sprint(i))
			won[i] = e.swap(e.replica(i), cluster.Record{}, mine, mine.Equal)
		})
	}
	wg.Wait()
	latest := e.load(e.replica(0))
	for i, won := range won {
		if is := latest.Equal(newRecord(fmt.Sprint(i))); won != is {
			e.Errorf("Swap of contender %d reported success=%v, which contradicts the stored record %+v", i, won, latest)
		}
	}
}

func testNoSwapIsLost(e *caseEnv) {
	appendConcurrently(e, func(int) time.Duration { return waitTimeout })
}

// testUnknownSwapIsRetried starts with a timeout of almost zero and doubles it on each attempt, so that swaps are
// interrupted at every stage.
func testUnknownSwapIsRetried(e *caseEnv) {
	appendConcurrently(e, func(attempt int) time.Duration {
		return 100 * time.Microsecond << min(attempt, 18)
	})
}

// appendConcurrently runs several writers that each append unique marks to the record. It checks that the record holds
// a mark for exactly the swaps that reported success. timeout returns the time limit for each attempt of a swap.
func appendConcurrently(e *caseEnv, timeout func(attempt int) time.Duration) {
	const writers, swaps = 4, 3
	var (
		wg       sync.WaitGroup
		mu       sync.Mutex
		reported = map[string]bool{} // maps each swap's mark to whether the swap reported success
	)
	for w := range writers {
		wg.Go(func() {
			for done, n := 0, 0; done < swaps; n++ {
				mark := fmt.Sprintf("%d of writer %d", n, w)
				succeeded := e.appendMark(e.replica(w), mark, timeout)
				if succeeded {
					done++
				}
				mu.Lock()
				reported[mark] = succeeded
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	latest := e.load(e.replica(0))
	for mark, succeeded := range reported {
		if n := countMarks(latest, mark); n > 1 || (n == 1) != succeeded {
			e.Errorf("swap %s took effect %d times, but reported success=%v", mark, n, succeeded)
		}
	}
}

// appendMark tries to append mark to the record with one swap, and reports whether the swap took effect. It retries
// while the outcome is unknown.
func (e *caseEnv) appendMark(r cluster.Registry, mark string, timeout func(attempt int) time.Duration) (done bool) {
	e.Helper()
	from := e.load(r)
	to := cloneRecord(from)
	to.Cluster, to.Change = "a", from.Change+1
	if len(to.Voters) == 0 {
		to.Voters = [][]cluster.Voter{nil}
	}
	to.Voters[0] = append(to.Voters[0], cluster.Voter{Server: mark})

	for attempt := range 100 {
		ctx, cancel := context.WithTimeout(context.Background(), timeout(attempt))
		err := r.Swap(ctx, from, to)
		cancel()
		switch {
		case err == nil:
			return true
		case errors.Is(err, cluster.ErrChanged):
			// An earlier attempt with an unknown outcome may have changed the record.
			return attempt > 0 && countMarks(e.load(r), mark) > 0
		}
	}
	e.Fatalf("swap %s: outcome still unknown after 100 attempts", mark)
	return false
}

// countMarks returns how often mark occurs in the record.
func countMarks(r cluster.Record, mark string) (n int) {
	for _, set := range r.Voters {
		for _, v := range set {
			if v.Server == mark {
				n++
			}
		}
	}
	return n
}
