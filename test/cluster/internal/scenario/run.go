package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/lease"
)

const (
	// holdersPerNode is the number of jobs on each node. Their renewals are spread over the renewal interval.
	holdersPerNode = 2
	// callPause is the time between a grant on a node and its next call.
	callPause = 500 * time.Millisecond
	// stuckTime is how long an outage must have lasted at the end of a run to count as permanent.
	stuckTime = 10 * time.Second
	// startTimeout limits the start of the cluster.
	startTimeout = time.Minute
)

// Result is what the users of the cluster observed.
type Result struct {
	Seed     uint64
	Scenario string
	Lost     []int         // the nodes on which a job lost its lease, in ascending order; crashed nodes do not count
	Outage   time.Duration // the longest time in which no node obtained a new grant
	Stuck    bool          // no node obtained a grant in the last stuckTime of the run
}

// run is the state of one execution of a scenario.
type run struct {
	Scenario
	network *network
	nodes   []*raftlease.Node
	logger  *slog.Logger

	mu        sync.Mutex
	lost      map[int]bool // by node
	lastGrant time.Time
	outage    time.Duration
}

// Run executes a scenario, and fails only if the cluster does not start. Call it in its own testing/synctest bubble.
func Run(s Scenario, logger *slog.Logger) (Result, error) {
	r := &run{Scenario: s, network: newNetwork(s), logger: logger, lost: map[int]bool{}}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer func() {
		cancel()
		for _, node := range r.nodes {
			running.Go(func() { node.Close() })
		}
		running.Wait()
	}()
	if err := r.startCluster(ctx); err != nil {
		return Result{}, fmt.Errorf("start the cluster of seed %d: %w", s.Seed, err)
	}
	holders := holdersPerNode * len(r.nodes)
	for i := range holders {
		running.Go(func() { r.holdLease(ctx, i%len(r.nodes), fmt.Sprint("job-", i)) })
		time.Sleep(lease.DefaultTTL / 3 / time.Duration(holders))
	}
	r.lastGrant = time.Now()
	r.logger.Info("the measurement begins")
	for i := range r.nodes {
		running.Go(func() { r.callRepeatedly(ctx, i) })
	}
	for i := range s.events {
		running.Go(func() { r.network.play(i) })
	}
	time.Sleep(s.length())
	return r.result(), nil
}

// startCluster opens the nodes, and makes node 0 the leader.
func (r *run) startCluster(ctx context.Context) error {
	var addrs []string
	for i := range r.sites {
		addrs = append(addrs, hostName(i)+":7400")
	}
	for i, addr := range addrs {
		name := hostName(i)
		cfg := raftlease.Config{ID: name, Dir: name, Listen: addr, Cluster: raftlease.Founders(addrs...), Logger: r.logger.With("on", name)}
		if r.fastTiming {
			cfg.Timing = raftlease.TimingFast
		}
		on := NewHost(name, r.network.Network, &Disk{WriteTime: r.writeTimes[i]}, &r.network.crashed[i])
		node, err := hosted.Open(cfg, on)
		if err != nil {
			return err
		}
		r.nodes = append(r.nodes, node)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, node := range r.nodes {
		if err := node.Ready(ctx); err != nil {
			return err
		}
	}
	for {
		_, err := r.nodes[0].Transfer(ctx, hostName(0))
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(callPause)
	}
}

// holdLease runs a job on a node until ctx ends, and records if the job loses its lease.
func (r *run) holdLease(ctx context.Context, node int, name string) {
	_ = lease.Run(ctx, r.nodes[node], lease.Job{Name: name, Logger: r.logger}, func(held context.Context, _ lease.Grant) error {
		<-held.Done()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lost[node] = true // the result has been taken before ctx ends
		return nil
	})
}

// callRepeatedly acquires new leases on a node until ctx ends. If the scenario drops large packets, a grant counts only
// once a large value has been written with it.
func (r *run) callRepeatedly(ctx context.Context, node int) {
	large := slices.ContainsFunc(r.events, func(e event) bool { return e.kind == sizeLimit })
	time.Sleep(callPause * time.Duration(node) / time.Duration(len(r.nodes)))
	for i := 0; ctx.Err() == nil; i++ {
		g, err := r.nodes[node].Acquire(ctx, fmt.Sprint("call-", node, "-", i), "caller", time.Hour)
		if err == nil && large {
			err = r.nodes[node].Put(ctx, g, make([]byte, 2*maxPacketSize))
		}
		if err == nil {
			r.mu.Lock()
			r.outage, r.lastGrant = max(r.outage, time.Since(r.lastGrant)), time.Now()
			r.mu.Unlock()
		}
		time.Sleep(callPause)
	}
}

func (r *run) result() Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	result := Result{Seed: r.Seed, Scenario: r.String(), Outage: max(r.outage, time.Since(r.lastGrant)), Stuck: time.Since(r.lastGrant) > stuckTime}
	for node := range r.nodes {
		if r.lost[node] && !r.network.crashed[node].Load() {
			result.Lost = append(result.Lost, node)
		}
	}
	return result
}
