package leasetest

import (
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// These cases look for a store that checks a lease in one step and writes it in another. They time their calls so that
// the lease changes between the two steps. Timing affects only their chance to find the fault: every order of atomic
// calls passes.
var atomicCases = []testCase{
	{"G1 of the contenders for an expired lease one wins", 0, takeOverIsAtomic},
	{"G1 a release in flight frees no later grant", 0, releaseIsAtomic},
	{"G7 a put in flight writes nothing after its grant has ended", needReadableData, putIsAtomic},
}

const (
	racingCalls = 8 // the calls of each kind in one race
	maxRaces    = 8
	// raceBudget keeps these cases short on a slow store. No race starts after it, and no call is delayed for longer.
	raceBudget = 2 * time.Second
)

// repeatRace calls race at least once, each time with a live grant of a new lease.
func (e *env) repeatRace(race func(g timedGrant)) {
	began := time.Now()
	for i := range maxRaces {
		race(e.acquire(e.store(0), e.leaseName(fmt.Sprint("raced ", i)), "a", e.longTTL))
		if time.Since(began) > raceBudget {
			return
		}
	}
}

// stagger is like parallel, but spreads the starts of the calls evenly over span.
func (e *env) stagger(n int, span time.Duration, call func(i int)) {
	began := time.Now()
	e.parallel(n, func(i int) {
		e.sleepSince(began, min(span, raceBudget)*time.Duration(i)/time.Duration(n))
		call(i)
	})
}

// measureCall returns how long call takes.
func measureCall(call func()) time.Duration {
	began := time.Now()
	call()
	return time.Since(began)
}

// takeOverIsAtomic complements the race for a new lease, which a table's unique key decides by itself.
func takeOverIsAtomic(e *env) {
	old := e.acquire(e.store(0), e.leaseName("expired"), "a", e.shortTTL)
	e.waitForGrantExpiry(old)
	e.assertHeld(e.store(0), e.contend(old.Grant, 2*racingCalls, 0))
}

// releaseIsAtomic repeats a release that is still in flight, as a holder does after a timeout, while others ask for the
// lease.
func releaseIsAtomic(e *env) {
	e.repeatRace(func(sample timedGrant) {
		took := measureCall(func() { e.release(e.store(0), sample.Grant) })
		old := e.acquire(e.store(0), sample.Name, "b", e.longTTL)
		var releases sync.WaitGroup
		defer releases.Wait() // contend may end the case
		releases.Go(func() { e.stagger(racingCalls, took, func(i int) { e.release(e.store(i), old.Grant) }) })
		winner := e.contend(old.Grant, racingCalls, 2*took)
		releases.Wait()
		e.assertHeld(e.store(0), winner)
	})
}

// putIsAtomic passes a lease on while its holder writes. The next holder writes nothing, so every record that shows
// the end of the old grant must already have the final data.
func putIsAtomic(e *env) {
	e.repeatRace(func(old timedGrant) {
		took := measureCall(func() { e.put(e.store(0), old.Grant, []byte("first")) })
		records := make([]lease.Record, racingCalls+1)
		read := func(i int) {
			r, err := e.get(e.inspector(i), old.Name)
			if err != nil {
				e.Fatalf("get %q: %v", old.Name, err)
			}
			records[i] = r
		}
		write := func(i int) {
			if err := e.tryPut(e.store(i), old.Grant, fmt.Append(nil, "put ", i)); err != nil {
				e.assertLost("put", err, old.Grant)
			}
		}
		var calls sync.WaitGroup
		calls.Go(func() { e.stagger(racingCalls, took, write) })
		calls.Go(func() { e.stagger(racingCalls, 2*took, read) })
		calls.Go(func() {
			e.sleepSince(time.Now(), min(took, raceBudget)/3)
			e.release(e.store(0), old.Grant)
			e.acquire(e.store(1), old.Name, "b", e.longTTL)
		})
		calls.Wait()
		read(racingCalls)
		final := records[racingCalls]
		for _, r := range records {
			if r.Token != old.Token && string(r.Data) != string(final.Data) {
				e.Fatalf("%q: the data changed from %q to %q after its writer's grant had ended; Put must check and write atomically (G7)",
					old.Name, r.Data, final.Data)
			}
		}
	})
}
