package prometheus_test

import (
	"testing"

	upstream "github.com/prometheus/client_golang/prometheus"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

// A registry identifies a collector by the metrics that it describes, so they must not change when the node joins.
func TestNode_RegisteredBeforeItJoins(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for an election in real time")
	}
	addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
	open := func(i int) *raftlease.Node {
		n, err := raftlease.Open(raftlease.Config{ID: "abc"[i : i+1], Dir: t.TempDir(), Listen: addrs[i], Cluster: raftlease.Founders(addrs...)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Close() })
		return n
	}
	n, plain, pedantic := open(0), upstream.NewRegistry(), upstream.NewPedanticRegistry()
	collector := prometheus.New(n)
	plain.MustRegister(collector)
	pedantic.MustRegister(collector)
	open(1)
	other := open(2)
	if err := n.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := pedantic.Gather(); err != nil {
		t.Errorf("%.100v", err)
	}
	if !plain.Unregister(collector) {
		t.Errorf("cannot unregister; registering another node gives: %.300v", plain.Register(prometheus.New(other)))
	}
}
