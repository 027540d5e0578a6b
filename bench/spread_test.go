package bench

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

const spreadShards = 30

// shardWork records how many shards each replica works on, and how long shards are idle between two jobs.
type shardWork struct {
	*cluster
	changed chan struct{}

	mu    sync.Mutex
	held  [3]int               // by node
	ended map[string]time.Time // by shard
	gaps  latencies
}

// join starts a replica on node i, and returns a function that waits until it has left.
func (w *shardWork) join(i int) (leave func()) {
	ctx, cancel := context.WithCancel(w.Context())
	shards := lease.Shards{Names: lease.Numbered(spreadShards), Settle: 200 * time.Millisecond}
	var replica sync.WaitGroup
	replica.Go(func() {
		err := lease.Spread(ctx, w.nodes[i], lease.Job{Name: "orders"}, shards, func(ctx context.Context, shard string, _ lease.Grant) error {
			w.count(i, shard, +1)
			<-ctx.Done()
			w.count(i, shard, -1)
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

func (w *shardWork) count(node int, shard string, change int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held[node] += change
	if change < 0 {
		w.ended[shard] = time.Now()
	} else if ended, ok := w.ended[shard]; ok {
		w.gaps.addSince(ended)
	}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// waitUntilEven waits until that many replicas have equal shares, and returns the gaps since its last call.
func (w *shardWork) waitUntilEven(replicas int) (gaps latencies) {
	for timeout := time.After(time.Minute); ; {
		w.mu.Lock()
		held := w.held
		gaps, w.gaps = append(gaps, w.gaps...), nil
		w.mu.Unlock()
		if held[0]+held[1]+held[2] == spreadShards && max(held[0], held[1], held[2]) == spreadShards/replicas {
			return gaps
		}
		select {
		case <-w.changed:
		case <-timeout:
			w.Fatalf("%d replicas have %v shards", replicas, held)
		}
	}
}

// BenchmarkSpread reports how long a shard is without work when it moves: from the end of one job
// to the start of the next. In each round the replica of the next node leaves and joins again,
// which takes at least 20 moves. Run it with -benchtime 9x.
func BenchmarkSpread(b *testing.B) {
	w := &shardWork{cluster: openCluster(b), changed: make(chan struct{}, 1), ended: map[string]time.Time{}}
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
