package client_test

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
)

// What one renewal costs the process that sends it and the member, over loopback.
func BenchmarkClient_Renew(b *testing.B) {
	m := start(b, newStore(b), func(m *member) { m.id = "ours" })
	c := dial(b, client.Config{}, m.addr)
	g, err := c.Acquire(within(b), "x", "a", time.Minute)
	if err != nil {
		b.Fatal(err)
	}
	ctx := within(b)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.Renew(ctx, g, time.Minute); err != nil {
			b.Fatal(err)
		}
	}
}
