package waiting

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

const (
	spikeWork     = 20 * time.Millisecond
	spikeDeadline = 500 * time.Millisecond
	spikeMaxWait  = 300 * time.Millisecond
	spikeLoad     = 4 // times the capacity
)

// spikeCaller waits for the lock, and reports whether it has finished its work. maxWait may be 0.
type spikeCaller func(deadline, maxWait time.Duration) bool

// runFunc is lease.Run or lockAndWork.
type runFunc func(context.Context, lease.Store, lease.Job, work) error

func (c *distantCluster) newStoreCaller(r route, run runFunc) spikeCaller {
	store := c.openStore(r)
	return func(deadline, maxWait time.Duration) bool {
		ctx, cancel := context.WithTimeout(c.Context(), deadline)
		defer cancel()
		return run(ctx, store, orderJob(maxWait), workFor(spikeWork)) == nil
	}
}

func (c *distantCluster) newHTTPCaller(node int) spikeCaller {
	remote := c.openHTTP(node)
	return func(_, maxWait time.Duration) bool {
		owner := fmt.Sprint(rand.Uint64())
		token := remote.wait(owner, 0, maxWait)
		if token != 0 {
			time.Sleep(spikeWork)
			remote.release(owner, token)
		}
		return token != 0
	}
}

// spike counts the requests that finish in a period, which begins once the queue has filled.
type spike struct {
	callers  []spikeCaller
	from, to time.Time
	running  sync.WaitGroup
	served   atomic.Int64
}

func newSpike(callers []spikeCaller, length time.Duration) *spike {
	from := time.Now().Add(2 * spikeDeadline)
	return &spike{callers: callers, from: from, to: from.Add(length)}
}

func (s *spike) request(i int, deadline, maxWait time.Duration) {
	if s.callers[i%len(s.callers)](deadline, maxWait) && time.Now().After(s.from) && time.Now().Before(s.to) {
		s.served.Add(1)
	}
}

// runWorkers returns the capacity: the requests that patient workers complete. A spike can exceed it slightly, if more of
// its grants go to the leader's callers.
func (s *spike) runWorkers() int64 {
	for i := range 2 * replicas {
		s.running.Go(func() {
			for time.Now().Before(s.to) {
				s.request(i, time.Hour, time.Minute)
			}
		})
	}
	s.running.Wait()
	return s.served.Load()
}

// sendRequests starts requests at random times, about n in the period, and returns how many were served.
func (s *spike) sendRequests(n int64, maxWait time.Duration) int64 {
	for i, rng := 0, rand.New(rand.NewPCG(1, 2)); time.Now().Before(s.to); i++ {
		time.Sleep(time.Duration(rng.ExpFloat64() * float64(s.to.Sub(s.from)) / float64(n)))
		s.running.Go(func() { s.request(i, spikeDeadline, maxWait) })
	}
	s.running.Wait()
	return s.served.Load()
}

// An overloaded lock stays useful, also when each message and each write takes milliseconds.
// With -v, the test prints its figures.
func TestDistance_Spike(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: sends thousands of requests")
	}
	for _, test := range []struct {
		name     string
		run      runFunc // nil for HTTP
		isClient bool
		nodes    []int
	}{
		{"Run on nodes", lease.Run, false, []int{0, 1, 2}},
		{"Run on followers", lease.Run, false, []int{1, 2}},
		{"Lock on nodes", lockAndWork, false, []int{0, 1, 2}},
		{"Run on Go clients", lease.Run, true, []int{0, 1, 2}},
		{"HTTP clients", nil, true, []int{0, 1, 2}},
	} {
		for _, delay := range []time.Duration{100 * time.Microsecond, 5 * time.Millisecond} {
			t.Run(fmt.Sprint(test.name, " at ", delay), func(t *testing.T) {
				withCluster(t, delay, delay, func(c *distantCluster) {
					c.setLinks(memnet.Link{Delay: Scenario{delay: delay}.drawDelay})
					var callers []spikeCaller
					maxWaits := []time.Duration{spikeMaxWait, 0}
					for _, node := range test.nodes {
						if test.run == nil { // a request has only its timeout
							callers, maxWaits = append(callers, c.newHTTPCaller(node)), maxWaits[:1]
						} else {
							callers = append(callers, c.newStoreCaller(route{node: node, isClient: test.isClient}, test.run))
						}
					}
					length := 150 * (spikeWork + 5*delay)
					capacity := newSpike(callers, length).runWorkers()
					for _, maxWait := range maxWaits {
						percent := 100 * newSpike(callers, length).sendRequests(spikeLoad*capacity, maxWait) / capacity
						c.Logf("MaxWait %v: %d%% of a capacity of %d", maxWait, percent, capacity)
						if percent < 75 {
							c.Error("want at least 75%")
						}
					}
				})
			})
		}
	}
}

// Requests with only a deadline exceed the capacity. They arrive evenly, so none times out in the queue: in
// strict order each gets the lock, too late for its work.
func TestSpike_EvenArrivals(t *testing.T) {
	for name, test := range map[string]struct {
		run  runFunc
		load int
	}{"Run": {lease.Run, 2}, "Lock": {lockAndWork, spikeLoad}} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 100*time.Microsecond, 100*time.Microsecond, func(c *distantCluster) {
				var served atomic.Int64
				var requests sync.WaitGroup
				for i := range 150 * test.load {
					time.Sleep(50 * time.Millisecond / time.Duration(test.load))
					requests.Go(func() {
						ctx, cancel := context.WithTimeout(c.Context(), spikeDeadline)
						defer cancel()
						if test.run(ctx, c.nodes[i%replicas], orderJob(0), workFor(50*time.Millisecond)) == nil && i >= 50*test.load {
							served.Add(1)
						}
					})
				}
				requests.Wait()
				if served.Load() < 75 {
					c.Errorf("served %d of a possible 100, want at least 75", served.Load())
				}
			})
		})
	}
}
