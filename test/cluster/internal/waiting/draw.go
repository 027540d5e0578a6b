package waiting

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"
)

// replicas is the number of processes that ask for the lease. With embedded nodes, replica 0 leads.
const replicas = 3

type storeKind string

const (
	embedded     storeKind = "embedded nodes"
	clients      storeKind = "clients"
	polledSQL    storeKind = "SQL"
	listeningSQL storeKind = "SQL with LISTEN"
)

// Scenario describes a store and the load on one of its names.
type Scenario struct {
	seed    uint64
	store   storeKind
	delay   time.Duration // of a message, and of a disk write
	permits int           // 0 for a lock

	hold   time.Duration // the mean time for which a request needs the lease
	spread float64       // the share by which that time varies in each direction

	// A replica has either a load, as a share of the capacity, or workers.
	loads   [replicas]float64
	workers [replicas]int

	limit     time.Duration // of each request, but not of a worker
	isMaxWait bool          // limit is Job.MaxWait instead of a deadline, which also ends the work
}

// holdsPerRun is the length of a run, in multiples of Scenario.hold.
const holdsPerRun = 120

// Draw returns the scenario of a seed.
func Draw(seed uint64) Scenario {
	rng := rand.New(rand.NewPCG(seed, 0))
	between := func(low, high float64) float64 { return low * math.Pow(high/low, rng.Float64()) } // each doubling is as likely
	s := Scenario{
		seed:      seed,
		store:     pick(rng, embedded, embedded, clients, polledSQL, polledSQL, listeningSQL),
		delay:     time.Duration(between(100, 20_000)) * time.Microsecond,
		permits:   pick(rng, 0, 0, 2, 5, 5),
		spread:    pick(rng, 0.1, 0.5),
		isMaxWait: pick(rng, false, true),
	}
	longestHold := 2000.0
	if s.store == embedded || s.store == clients { // their heartbeats make a long run expensive
		longestHold = 400
	}
	s.hold = time.Duration(between(40, longestHold)) * time.Millisecond
	s.limit = time.Duration(between(3, 30) * float64(s.hold)).Round(time.Millisecond)

	load, busiest := between(0.5, 4), pick(rng, 0, 0, 1)
	shares := pick(rng, [replicas]float64{1, 0, 0}, [replicas]float64{0.9, 0.05, 0.05}, [replicas]float64{0.6, 0.3, 0.1}, [replicas]float64{0.34, 0.33, 0.33})
	for i, share := range shares {
		s.loads[(busiest+i)%replicas] = load * share
	}
	if rng.IntN(3) == 0 { // a backlog, beside replicas that ask now and then
		s.loads = [replicas]float64{}
		s.workers[busiest] = 1 + int(between(2, 4)*float64(s.slots()))
		for i := range pick(rng, 0, 1, 1, 2) {
			s.loads[(busiest+1+i)%replicas] = between(0.05, 0.2) / float64(s.slots())
		}
	}
	return s
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// slots returns how many requests can work at a time.
func (s Scenario) slots() int { return max(s.permits, 1) }

// length returns the time during which requests arrive.
func (s Scenario) length() time.Duration { return holdsPerRun * s.hold }

// isSaturated reports whether one replica alone asks for the whole capacity.
func (s Scenario) isSaturated() bool {
	for i := range replicas {
		if s.loads[i] >= 1 || s.workers[i] > s.slots() {
			return true
		}
	}
	return false
}

func (s Scenario) String() string {
	lease, limit := "a lock", "deadline"
	if s.permits > 0 {
		lease = fmt.Sprint(s.permits, " permits")
	}
	if s.isMaxWait {
		limit = "MaxWait"
	}
	var loads []string
	for i, load := range s.loads {
		if s.workers[i] > 0 {
			loads = append(loads, fmt.Sprint(s.workers[i], " workers"))
		} else {
			loads = append(loads, fmt.Sprintf("%.0f%%", 100*load))
		}
	}
	return fmt.Sprintf("%s, delay %v, %s, hold %v ±%.0f%%, load %s, %s %v",
		s.store, s.delay, lease, s.hold, 100*s.spread, strings.Join(loads, " / "), limit, s.limit)
}
