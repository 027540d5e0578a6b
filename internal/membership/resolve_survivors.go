package membership

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/base/wait"
)

const (
	survivorsTimeout      = 10 * time.Second // long enough for the election that follows the damaged node's stop
	survivorsPollInterval = time.Second
)

// AwaitSurvivors returns nil once a majority of the cluster's voters, with their leader, runs without
// this node. Those voters have every committed entry, so a node whose data is damaged may then join
// as a new server. After ten seconds it gives up and returns the reason. cfg.Store is not used.
//
// Emptying a directory without this check could end the cluster: founders with empty directories form a new cluster at
// once, and a registry replaces a cluster whose voters are gone. A damaged node responds to no probe, so even if
// several nodes are damaged, a majority with intact data remains after the last of them passes the check.
func AwaitSurvivors(ctx context.Context, cfg Config, node string) error {
	deadline := time.Now().Add(survivorsTimeout)
	for {
		err := checkSurvivors(ctx, cfg, node)
		if err == nil || !time.Now().Before(deadline) {
			return err
		}
		if !wait.Sleep(ctx, survivorsPollInterval) {
			return context.Cause(ctx)
		}
	}
}

func checkSurvivors(ctx context.Context, cfg Config, node string) error {
	addresses, wantCluster, err := survivorAddresses(ctx, cfg, node)
	if err != nil {
		return err
	}
	// The leader and its voters need not be at the configured addresses.
	for _, resp := range probeAnonymously(ctx, cfg.Calls, addresses) {
		for _, s := range resp.Members {
			if s.Voter && s.Address != "" {
				addresses = append(addresses, s.Address)
			}
		}
	}
	responses := probeAnonymously(ctx, cfg.Calls, addresses)
	for _, resp := range responses {
		if resp.IsLeader && (wantCluster == "" || resp.Cluster == wantCluster) && majorityResponded(resp, responses) {
			return nil
		}
	}
	return errors.New("no leader with a majority of the voters answers")
}

// survivorAddresses returns the addresses at which other members may be and, with a registry, their cluster's ID.
func survivorAddresses(ctx context.Context, cfg Config, node string) (addresses []string, clusterID string, err error) {
	registry := cfg.Cluster.Registry()
	if registry == nil {
		return slices.Clone(cfg.Cluster.Founders()), "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	record, err := registry.Load(ctx)
	if err != nil {
		return nil, "", fmt.Errorf("read the cluster record: %w", err)
	}
	if record.Cluster == "" {
		return nil, "", errors.New("the cluster record names no cluster")
	}
	// A registry may store the caller's address under its server ID, but the ID cannot be read from the damaged
	// directory. Use a stand-in ID that is the same at every start, so that a crash loop does not keep adding entries.
	standIn := sha256.Sum256([]byte(node))
	self := cluster.Replica{Node: node, Server: hex.EncodeToString(standIn[:8]), Dir: cfg.Dir, Address: cfg.Listen}
	if isWildcard(self.Address) {
		self.Address = cfg.withPort(defaultRouteHost())
	}
	addresses, err = registry.Find(ctx, self)
	if err != nil && len(addresses) == 0 {
		return nil, "", fmt.Errorf("look up the other replicas: %w", err)
	}
	return addresses, record.Cluster, nil
}

// probeAnonymously returns the responses from addresses. The probes name no sender, so they change nothing.
func probeAnonymously(ctx context.Context, calls Calls, addresses []string) (responses []ProbeResponse) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var mu sync.Mutex
	var probes sync.WaitGroup
	for _, address := range slices.Compact(slices.Sorted(slices.Values(addresses))) {
		probes.Go(func() {
			resp, err := calls.Hello(ctx, address, Probe{})
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				responses = append(responses, resp)
			}
		})
	}
	probes.Wait()
	return responses
}

// majorityResponded reports whether a majority of the leader's voters have responded. The leader's own response is not
// enough, because a leader takes a while to notice that it has lost its majority.
func majorityResponded(leader ProbeResponse, responses []ProbeResponse) bool {
	voters, responding := 0, 0
	for _, s := range leader.Members {
		if !s.Voter {
			continue
		}
		voters++
		if slices.ContainsFunc(responses, func(resp ProbeResponse) bool { return resp.From.ID == s.ID && resp.Cluster == leader.Cluster }) {
			responding++
		}
	}
	return 2*responding > voters
}
