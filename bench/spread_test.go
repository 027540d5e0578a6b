package bench

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

const spreadShardCount = 30

// shardTracker records how many shards each replica works on, and how long a shard is idle when it moves.
type shardTracker struct {
	*cluster
	changed chan struct{}

	mu            sync.Mutex
	shardCounts   [3]int               // by node
	lastStopTimes map[string]time.Time // by shard
	idleTimes     latencies
}

// join starts a replica on node i. The returned function stops the replica and waits for it.
func (w *shardTracker) join(i int) (leave func()) {
	ctx, cancel := context.WithCancel(w.Context())
	shards := lease.Shards{Names: lease.Numbered(spreadShardCount), Settle: 200 * time.Millisecond}
	var replica sync.WaitGroup
	replica.Go(func() {
		err := lease.Spread(ctx, w.nodes[i], lease.Job{Name: "orders"}, shards, func(ctx context.Context, shard string, _ lease.Grant) error {
			w.recordShardChange(i, shard, +1)
			<-ctx.Done()
			w.recordShardChange(i, shard, -1)
			return nil
		})
		if err != nil {
			w.Error(err)
		}
	})
	leave = func() {
		cancel()
		replica.Wait()
	}
	w.Cleanup(leave)
	return leave
}

func (w *shardTracker) recordShardChange(node int, shard string, change int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.shardCounts[node] += change
	if change < 0 {
		w.lastStopTimes[shard] = time.Now()
	} else if ended, ok := w.lastStopTimes[shard]; ok {
		w.idleTimes.addSince(ended)
	}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// waitUntilEven waits until the shards are divided equally among the given number of replicas. It returns the shards'
// idle times since its previous call.
func (w *shardTracker) waitUntilEven(replicas int) (gaps latencies) {
	for timeout := time.After(time.Minute); ; {
		w.mu.Lock()
		held := w.shardCounts
		gaps, w.idleTimes = append(gaps, w.idleTimes...), nil
		w.mu.Unlock()
		if held[0]+held[1]+held[2] == spreadShardCount && max(held[0], held[1], held[2]) == spreadShardCount/replicas {
			return gaps
		}
		select {
		case <-w.changed:
		case <-timeout:
			w.Fatalf("%d replicas have %v shards", replicas, held)
		}
	}
}

// BenchmarkSpread reports how long a shard is idle when it moves, from the end of its job on one replica to the start
// on the next. In each round, one replica leaves and joins again, which moves at least 20 shards. Run it with
// -benchtime 9x.
func BenchmarkSpread(b *testing.B) {
	w := &shardTracker{cluster: openCluster(b), changed: make(chan struct{}, 1), lastStopTimes: map[string]time.Time{}}
	leave := []func(){w.join(0), w.join(1), w.join(2)}
	w.waitUntilEven(3)
	var left, joined latencies
	for i := 0; b.Loop(); i = (i + 1) % 3 {
		leave[i]()
		left = append(left, w.waitUntilEven(2)...)
		leave[i] = w.join(i)
		joined = append(joined, w.waitUntilEven(3)...)
	}
	left.reportAs(b, "leave-")
	joined.reportAs(b, "join-")
	b.ReportMetric(float64(len(left)+len(joined))/float64(b.N), "moves/op")
}
