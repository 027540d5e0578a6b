package client_test

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
)

// BenchmarkClient_Renew measures the cost of one renewal over loopback, for client and member together.
func BenchmarkClient_Renew(b *testing.B) {
	m := startMember(b, newStore(b), func(m *member) { m.clusterID = "ours" })
	c := dial(b, client.Config{}, m.addr)
	g, err := c.Acquire(testContext(b), "x", "a", time.Minute)
	if err != nil {
		b.Fatal(err)
	}
	ctx := testContext(b)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.Renew(ctx, g, time.Minute); err != nil {
			b.Fatal(err)
		}
	}
}
